// The alert policy: its fields in the editor, and policies and alerts as text.

import { parseJson } from "./api.js";
import { byId, formatCount, formatDate, setText } from "./dom.js";

export const TONES = { firing: "bad", silent: "warn", pending: "warn", resolved: "good" };

const SECONDS = { w: 604_800, d: 86_400, h: 3600, m: 60, s: 1 };
const inputs = [...byId("policy").querySelectorAll("input, textarea")];
let loaded = new Map(); // by name, the stored value and the text that stands for it

/** Fill the fields from a policy, or empty them. */
export function showPolicy(policy) {
  loaded = new Map();
  for (const input of inputs) {
    const value = policy?.[input.name];
    if (input.type === "checkbox") input.checked = Boolean(value);
    else if (input.name === "expect") input.value = value ? JSON.stringify(value) : "";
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
  if (name === "expect") return parseOrKeep(text);
  return ["count", "at_most"].includes(name) && /^\d+$/.test(text) ? Number(text) : text;
}

/** Text that is not JSON goes to the server as it is, whose error says what the field takes. */
function parseOrKeep(text) {
  try {
    return parseJson(text);
  } catch {
    return text;
  }
}

const formatValue = (value) => (typeof value === "string" && value ? value : JSON.stringify(value));

/** Repeat the policy in the heading, so that closing the fields does not hide it. */
export function summarisePolicy() {
  const policy = readPolicy();
  setText(byId("policy-summary"), policy ? formatPolicy(policy) : "none, so every match notifies");
}

/** The expected keys can be many, so they are only counted unless `listsKeys` is set. */
export function formatPolicy(policy, listsKeys = false) {
  const format = ([name, value]) => {
    if (value === true) return name;
    if (name === "expect" && Array.isArray(value) && !listsKeys) return `expect ${formatCount(value.length, "key", "keys")}`;
    return `${name} ${[value].flat().map(formatValue).join(" and ")}`;
  };
  return Object.entries(policy).map(format).join(", ");
}

/** Say what a run that began at `since`, and had not notified at `now`, waits for. Both are in milliseconds. */
export function describePending(policy, since, now) {
  const due = since + toMilliseconds(policy.for ?? "");
  if (policy.for && now < due) return `Waits until it has lasted ${policy.for}, on ${formatDate(due)}.`;
  // The job does not record which of these applies.
  const isOnce = policy.cooldown === "forever";
  const reasons = [
    policy.cooldown && !isOnce && `the end of the key’s cooldown of ${policy.cooldown}`,
    policy.at_most && `a match that the cap of ${formatCount(policy.at_most, "alert", "alerts")} within ${policy.within} admits`,
    policy.for && "the job to catch up",
  ].filter(Boolean);
  if (isOnce && !reasons.length) return "Will not notify, because the key has done so before and the cooldown is forever.";
  if (policy.for || !reasons.length) reasons.push("the key’s next match");
  return `${policy.for ? `Has lasted ${policy.for}. ` : ""}Waits for ${reasons.join(", or ")}.${isOnce ? " A key notifies only once." : ""}`;
}

function toMilliseconds(duration) {
  return [...duration.matchAll(/(\d+)([wdhms])/g)].reduce((sum, [, count, unit]) => sum + count * SECONDS[unit] * 1000, 0);
}

export function formatKey(key) {
  return Object.entries(key).map(([name, values]) => `${name}=${values.map(formatValue).join(",") || "(absent)"}`).join(" ");
}
