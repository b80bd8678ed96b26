// The alert policy: its fields in the editor, and policies and alerts as text.

import { byId, setText } from "./dom.js";

const inputs = [...byId("policy").querySelectorAll("input")];
let loaded = new Map(); // by name, the stored value and the text that stands for it

/** Fill the fields from a policy, or empty them. */
export function showPolicy(policy) {
  loaded = new Map();
  for (const input of inputs) {
    const value = policy?.[input.name];
    if (input.type === "checkbox") input.checked = Boolean(value);
    else input.value = [value ?? ""].flat().join(", ");
    loaded.set(input.name, { value, text: input.value });
  }
  byId("policy").open = Boolean(policy);
}

/** Return the policy in the fields, or null if they are empty. The server validates it. */
export function readPolicy() {
  const options = inputs.map((input) => [input.name, readOption(input)]).filter(([, value]) => value || value === 0);
  return options.length ? Object.fromEntries(options) : null;
}

/** An unchanged field keeps its stored value, because an attribute's name may contain commas or spaces. */
function readOption({ name, type, checked, value }) {
  if (type === "checkbox") return checked;
  if (value === loaded.get(name)?.text) return loaded.get(name).value;
  const text = value.trim();
  if (name === "per") return text && text.split(",").map((part) => part.trim()).filter(Boolean);
  return name === "count" && /^\d+$/.test(text) ? Number(text) : text;
}

/** Repeat the policy in the heading, so that closing the fields does not hide it. */
export function summarisePolicy() {
  const policy = readPolicy();
  setText(byId("policy-summary"), policy ? formatPolicy(policy) : "none, so every match notifies");
}

export function formatPolicy(policy) {
  const format = ([name, value]) => (value === true ? name : `${name} ${[value].flat().join(" and ")}`);
  return Object.entries(policy).map(format).join(", ");
}

export function formatKey(key) {
  const format = (value) => String(value) || '""';
  return Object.entries(key).map(([name, values]) => `${name}=${values.map(format).join(",") || "(absent)"}`).join(" ");
}
