// DOM and formatting helpers. Strings only ever become text nodes, so no record can inject markup.

export const byId = (id) => document.getElementById(id);

/** Create an element from a name such as "span.pill.good". Children that are null or false are skipped. */
export function element(name, ...children) {
  const [tag, ...classes] = name.split(".");
  const node = document.createElement(tag);
  node.classList.add(...classes);
  fill(node, ...children);
  return node;
}

export function fill(node, ...children) {
  keepingFocus(node, () => {
    node.replaceChildren();
    for (const child of children.flat()) {
      if (child != null && child !== false) node.append(child);
    }
  });
}

/**
 * Change a node's content. If that removes the focused element, the focus moves to the new one with the same
 * `data-control`, or else to the nearest focusable element around the content.
 */
function keepingFocus(node, change) {
  const focused = node.contains(document.activeElement) ? document.activeElement : null;
  change();
  if (!focused || focused.isConnected) return;
  const successor = [...node.querySelectorAll("[data-control]")].find((one) => one.dataset.control === focused.dataset.control);
  (successor ?? node.closest("[tabindex]"))?.focus({ preventScroll: true });
}

/** The button ignores presses until its action has ended. One with the same `control` inherits its focus. */
export function linkButton(text, label, action, control = label) {
  const button = Object.assign(element("button.link", text), { type: "button", ariaLabel: label });
  button.dataset.control = control;
  button.onclick = () => runOnce(button, async () => action());
  return button;
}

/** Change a node's text only if it differs, because every change is read aloud and clears the selection. */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** Show a message in a notice, or hide the notice if there is none. */
export function setNotice(node, message) {
  setText(node, message ?? "");
  node.hidden = !message;
}

/** Show the progress or the result of an action. The tone is "good", "warn", "bad" or empty. */
export function setOutcome(node, tone, message) {
  node.className = `notice ${tone}`;
  setNotice(node, message);
}

/** Disable a button that writes JSON if the job reads another format, and say so in a hint. */
export function requireJson(button, hint, format) {
  button.disabled = format !== "json";
  setNotice(hint, button.disabled ? `The console writes JSON, but the topic has the format ${format}. Use a Kafka producer.` : null);
}

/** Mark a button as unusable. The `disabled` attribute would take the keyboard's focus away from it. */
export function setDisabled(button, disabled) {
  button.ariaDisabled = String(disabled);
}

export const isDisabled = (button) => button.ariaDisabled === "true";

/** Run an action unless its button is disabled, and disable the button meanwhile. */
export async function runOnce(button, action) {
  if (isDisabled(button)) return;
  setDisabled(button, true);
  await action().finally(() => setDisabled(button, false));
}

/** Show one entry per item. An entry whose key is unchanged stays in place, so it keeps the selection. */
export function updateList(list, items, keyOf, render) {
  const shown = new Map([...list.children].map((node) => [node.dataset.key, node]));
  const nodes = items.map((item) => {
    const key = keyOf(item);
    const node = shown.get(key) ?? render(item);
    shown.delete(key);
    node.dataset.key = key;
    return node;
  });
  keepingFocus(list, () => {
    for (const node of [...list.children]) {
      if (!nodes.includes(node)) node.remove();
    }
    for (const [at, node] of nodes.entries()) {
      if (list.children[at] !== node) list.insertBefore(node, list.children[at] ?? null);
    }
  });
}

/** Call `search` with the trimmed text of a search box when it is submitted, left or emptied. */
export function onSearch(input, search) {
  input.form.onsubmit = (event) => event.preventDefault();
  input.onchange = () => search(input.value.trim());
  input.oninput = () => input.value === "" && search("");
}

export function definitions(pairs) {
  return pairs.flatMap(([name, value]) => [element("dt", name), element("dd", value)]);
}

export function attributeList(attributes) {
  const pairs = Object.entries(attributes).map(([name, value]) => [name, JSON.stringify(value)]);
  return element("dl.attributes", definitions(pairs));
}

export function formatNumber(number, digits = 0) {
  return number == null ? "–" : number.toLocaleString("en-US", { maximumFractionDigits: digits });
}

export const formatCount = (count, one, many) => `${formatNumber(count)} ${count === 1 ? one : many}`;

export const formatShare = (share) => `${(share * 100).toFixed(1)}%`;

export const formatTime = (time) => (time == null ? "–" : new Date(time).toLocaleTimeString("en-GB"));

export const formatDate = (time) => new Date(time).toLocaleString("en-GB");

export const sleep = (seconds) => new Promise((resolve) => setTimeout(resolve, seconds * 1000));

/** Return a function that gives a new abort signal and aborts the one before, so that only the latest request counts. */
export function latestOnly() {
  let controller;
  return () => {
    controller?.abort();
    controller = new AbortController();
    return controller.signal;
  };
}
