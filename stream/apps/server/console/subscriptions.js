// The list of subscriptions: paging, search, and the actions on each.

import { changeSubscription, request } from "./api.js";
import {
  byId, element, formatCount, formatNumber, isDisabled, latestOnly, linkButton, onSearch, setDisabled, setNotice,
  setOutcome, setText, updateList,
} from "./dom.js";
import { checkOpened, edit, showPaused } from "./editor.js";
import { filterCode } from "./highlight.js";
import { searchQuery } from "./labels.js";
import { watch } from "./notifications.js";
import { formatPolicy } from "./policy.js";

const PAGE_SIZE = 25;
const nextLoad = latestOnly();
const list = byId("subscriptions");
let search = "";
let cursors = []; // for each page after the first, the id that it follows
let nextCursor = null;

export function startSubscriptions() {
  onSearch(byId("query"), (text) => {
    if (text === search) return;
    search = text;
    turnTo([]);
  });
  byId("next").onclick = ({ target }) => isDisabled(target) || turnTo([...cursors, nextCursor]);
  byId("previous").onclick = ({ target }) => isDisabled(target) || turnTo(cursors.slice(0, -1));
  for (const id of ["previous", "next"]) setDisabled(byId(id), true);
}

async function turnTo(pages) {
  cursors = pages;
  // If the search fails, the earlier entries must not look like its result.
  if (!pages.length) updateList(list, []);
  list.nextElementSibling.hidden = true;
  for (const id of ["previous", "next"]) setDisabled(byId(id), true);
  setNotice(byId("changed"), null);
  await loadSubscriptions();
  list.parentElement.scrollTop = 0;
}

export async function loadSubscriptions() {
  const signal = nextLoad();
  try {
    let page = await fetchPage(signal);
    while (!page.subscriptions.length && cursors.length) { // the last page's subscriptions have been deleted
      cursors = cursors.slice(0, -1);
      page = await fetchPage(signal);
    }
    nextCursor = page.next;
    updateList(list, page.subscriptions, ({ activity, ...fields }) => JSON.stringify(fields), entry);
    page.subscriptions.forEach((one, at) => setText(list.children[at].querySelector(".notes"), notes(one)));
    setNotice(list.nextElementSibling, search ? "No subscription fits this search." : "No subscriptions.");
    setDisabled(byId("previous"), cursors.length === 0);
    setDisabled(byId("next"), nextCursor === null);
    setNotice(byId("subscriptions-error"), null);
    await checkOpened(page.subscriptions, signal);
  } catch (error) {
    if (!signal.aborted) setNotice(byId("subscriptions-error"), error.message);
  }
}

function fetchPage(signal) {
  const query = searchQuery(search);
  query.set("limit", PAGE_SIZE);
  if (cursors.length) query.set("after", cursors.at(-1));
  return request("GET", `subscriptions?${query}`, undefined, signal);
}

function notes({ priority, mode, topic, activity }) {
  const alert = activity?.alert;
  const parts = [
    priority !== 0 && `priority ${formatNumber(priority, 3)}`,
    mode !== "all" && `mode ${mode}`,
    topic && `to ${topic}`,
    activity && formatCount(activity.matches, "match", "matches"),
    alert && formatCount(alert.alerts, "alert", "alerts"),
    alert && `${formatNumber(alert.suppressed)} suppressed`,
    alert && formatCount(alert.keys, "key", "keys"),
    alert?.evicted && `${formatNumber(alert.evicted)} evicted`,
    alert?.late && `${formatNumber(alert.late)} ignored as late`,
    alert?.ignored && `${formatNumber(alert.ignored)} without a key or a usable number`,
    alert?.unrelated && `${formatNumber(alert.unrelated)} lapsed`,
  ];
  return parts.filter(Boolean).join(" · ");
}

function entry(subscription) {
  const { id, filter, scope, labels, alert, paused } = subscription;
  const action = paused ? "Resume" : "Pause";
  const actions = element(
    "span.end.row",
    linkButton("Edit", `Edit ${id}`, () => edit(subscription)),
    linkButton("Watch", `Watch ${id}`, () => watch(id)),
    linkButton(action, `${action} ${id}`, () => setPaused(subscription, !paused), `Pause ${id}`),
    linkButton("Delete", `Delete ${id}`, () => remove(subscription)),
  );
  const pills = Object.entries(labels).map((pair) => element("span.pill", pair.join("=")));
  if (alert) pills.unshift(element("span.pill.warn", `alert: ${formatPolicy(alert)}`));
  if (paused) pills.unshift(element("span.pill.bad", "paused"));
  return element(
    "li",
    element("div.row", element("strong", id), element("span.muted.notes"), actions),
    scope && element("div.scope", element("span.muted", "scope "), filterCode(scope)),
    filterCode(filter),
    pills.length > 0 && element("div.row", pills),
  );
}

async function remove(subscription) {
  if (confirm(`Delete the subscription ${subscription.id}?`)) await change("DELETE", subscription, "delete");
}

function setPaused(subscription, paused) {
  const onDone = ({ etag }) => showPaused(subscription, { ...subscription, paused, etag });
  return change("PATCH", subscription, paused ? "pause" : "resume", { paused }, onDone);
}

/** Change the version that is listed, and show the outcome. The verb ends in "e". */
async function change(method, { id, etag }, verb, body, onDone) {
  setOutcome(byId("changed"), "", `Waiting for the job to ${verb} ${id}…`);
  try {
    const receipt = await changeSubscription(method, id, etag, body);
    onDone?.(receipt);
    setOutcome(byId("changed"), "good", `The job has ${verb}d ${id}.`);
  } catch (error) {
    setOutcome(byId("changed"), "bad", error.message);
  }
  await loadSubscriptions();
}
