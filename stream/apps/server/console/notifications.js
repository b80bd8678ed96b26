// The recent and the live notifications, and the explanation of the selected one.

import { findSubscription, request, serverEvents } from "./api.js";
import {
  byId, element, fill, formatCount, formatDate, formatNumber, formatTime, latestOnly, onSearch, setNotice, setText, sleep,
} from "./dom.js";
import { showExplanation } from "./explanation.js";
import { formatKey, TONES } from "./policy.js";

const PER_SECOND = 5;
const RECENT_ROWS = 20;
const KEPT_ROWS = 100;
const RETRY_SECONDS = 3;
const WAITING = "Waiting for notifications. To get one, subscribe and then publish a matching event.";
const rows = byId("notifications");
const nextStream = latestOnly();
const nextExplanation = latestOnly();
let followed = "";
let connection = "connecting";
let isPaused = false;
// What arrived while the list had to stand still, oldest first: notifications, and gaps. A gap has the number that was
// `skipped`, which is Infinity if it is unknown.
let held = [];

export function startNotifications() {
  byId("pause").onclick = () => (isPaused ? resume() : pause());
  onSearch(byId("live-subscription"), (id) => id === followed || follow(id));
  rows.onpointerdown = pause; // otherwise the row moves away before the click ends
  rows.addEventListener("keydown", moveFocus);
  rows.addEventListener("focusin", ({ target }) => {
    setTabStop(target);
    update();
  });
  rows.addEventListener("focusout", () => setTimeout(update));
  for (const part of [rows, byId("explanation")]) {
    part.addEventListener("keydown", ({ key }) => {
      if (key !== "Escape") return;
      byId("pause").focus();
      resume();
    });
  }
  follow("");
}

/** Go to the list, and show only the notifications of one subscription. */
export function watch(id) {
  byId("live-subscription").value = id;
  byId("live-subscription").focus();
  follow(id);
}

/** Let the list move again, and close the explanation. */
export function resume() {
  isPaused = false;
  nextExplanation();
  select(null);
  fill(byId("explanation"), element("p.empty", "Select a notification to see why it matched."));
  update();
}

function pause() {
  isPaused = true;
  update();
}

/** Start a new list, for one subscription or, if the id is empty, for all. */
async function follow(subscription) {
  const signal = nextStream();
  const query = new URLSearchParams({ rate: PER_SECOND, ...(subscription && { subscription, burst: KEPT_ROWS }) });
  followed = subscription;
  held = [];
  fill(rows);
  setText(byId("live-empty"), "Loading…");
  setConnection("connecting");
  resume();
  let recent; // the keys of the earlier notifications, once they are shown
  while (!signal.aborted) {
    try {
      for await (const { type, data } of serverEvents(`notifications?${query}`, signal)) {
        if (type === "error") throw new Error(data.message);
        if (type === "ready" && recent) hold({ skipped: Infinity });
        // After the stream has started, so that no notification falls between the two.
        recent ??= await showRecent(subscription, signal);
        if (type === "skipped") hold({ skipped: data.count });
        if (type === "notification" && !recent.has(keyOf(data))) hold(data);
        setConnection("live");
      }
      setConnection("reconnecting");
    } catch (error) {
      if (!signal.aborted) setConnection("reconnecting", error.message);
    }
    await sleep(RETRY_SECONDS);
  }
}

function hold(item) {
  if (item.skipped && held.at(-1)?.skipped) held.at(-1).skipped += item.skipped;
  else held.push(item);
  if (held.length > KEPT_ROWS) held.splice(0, 2, { skipped: (held[0].skipped ?? 1) + (held[1].skipped ?? 1) });
}

/** Append the latest notifications and return their keys. The live ones matter more, so a failure does not stop them. */
async function showRecent(subscription, signal) {
  const query = new URLSearchParams({ limit: RECENT_ROWS, ...(subscription && { subscription }) });
  const answer = await request("GET", `notifications/recent?${query}`, undefined, signal).catch(() => null);
  signal.throwIfAborted();
  const notifications = answer?.notifications ?? [];
  if (!answer) setText(byId("live-empty"), "The earlier notifications could not be read. Waiting for new ones.");
  else if (!subscription) setText(byId("live-empty"), WAITING);
  else if (!notifications.length) describeWait(subscription, signal).then((text) => signal.aborted || setText(byId("live-empty"), text));
  for (const row of notifications.map(createRow)) {
    row.classList.add("earlier");
    rows.append(row);
  }
  setTabStop(rows.firstElementChild);
  return new Set(notifications.map(keyOf));
}

/** Say why a subscription's list is empty. */
async function describeWait(id, signal) {
  const found = await findSubscription(id, signal).catch(() => ({}));
  if (!found) return `There is no subscription ${id}. Enter a whole id, or press Watch in the list of subscriptions.`;
  const last = found.activity?.last_match;
  const past = last ? `${id} last matched on ${formatDate(last)}. ` : "";
  const future = found.paused ? "It is paused, so none will come." : "Waiting for new ones.";
  return `${past}The latest records have no notification for ${id}; older ones are not searched. ${future}`;
}

const keyOf = ({ subscription, event, alert }) => JSON.stringify([subscription, event, alert]);

function setConnection(state, error) {
  connection = state;
  setNotice(byId("live-error"), error);
  update();
}

/** Show the held notifications, unless the list is paused or the keyboard's focus is in it. */
function update() {
  const isStill = isPaused || rows.contains(document.activeElement);
  if (!isStill && held.length) {
    for (const item of held.splice(0)) rows.prepend(item.skipped ? createGap(item.skipped) : createRow(item));
    while (rows.children.length > KEPT_ROWS) rows.lastElementChild.remove();
    setTabStop(rows.firstElementChild);
  }
  const flow = isStill ? `paused${held.length ? ", with new ones waiting" : ""}` : `live, at most ${PER_SECOND} per second`;
  setText(byId("live-state"), connection === "live" ? flow : connection);
  setText(byId("pause"), isPaused ? "Resume" : "Pause");
}

/** Return a row for a gap. It takes the place of one at the top of the list, and adds that one's number. */
function createGap(count) {
  const above = rows.querySelector(".gap:first-child");
  const skipped = count + (above?.skipped ?? 0);
  above?.remove();
  const text = skipped === Infinity
    ? "The connection was lost, so notifications may be missing here"
    : `${formatCount(skipped, "notification", "notifications")} skipped`;
  return Object.assign(element("tr.gap", Object.assign(element("td", text), { colSpan: 4 })), { tabIndex: -1, skipped });
}

function createRow(notification) {
  const { subscription, score, event, alert } = notification;
  const source = event.key ?? (event.partition < 0 ? "no event" : `${event.topic}/${event.partition}/${event.offset}`);
  const row = element(
    "tr",
    element("td.muted", formatTime(event.time)),
    element("td", subscription),
    element("td.muted", alert ? describeAlert(alert, source) : source),
    element("td.number", formatNumber(score, 3)),
  );
  return Object.assign(row, { tabIndex: -1, onclick: () => explain(row, notification) });
}

/** An alert's status, its key or else its event, and the value before a change or the total of a sum. */
function describeAlert({ status, key, reference, total, reason }, source) {
  const detail = reference ? `, was ${formatKey(reference)}` : total && `, total ${JSON.stringify(total)}`;
  return [element(`span.pill.${TONES[status]}`, status), " ", formatKey(key) || source, detail, reason && `, ${reason}`];
}

/** The whole list is one stop for the Tab key. */
function setTabStop(row) {
  for (const other of rows.children) other.tabIndex = other === row ? 0 : -1;
}

function moveFocus(event) {
  const { key, target: row } = event;
  const targets = {
    ArrowUp: row.previousElementSibling,
    ArrowDown: row.nextElementSibling,
    Home: rows.firstElementChild,
    End: rows.lastElementChild,
  };
  if (key === "Enter" || key === " ") row.click();
  else if (key in targets) targets[key]?.focus();
  else return;
  event.preventDefault();
}

function select(row) {
  for (const other of rows.children) other.ariaCurrent = other === row ? "true" : null;
}

function explain(row, { subscription, score, alert, event: { topic, partition, offset } }) {
  pause();
  select(row);
  byId("explanation").scrollIntoView({ block: "nearest" });
  const body = { subscription, position: { topic, partition, offset } };
  showExplanation(byId("explanation"), body, nextExplanation(), score, alert);
}
