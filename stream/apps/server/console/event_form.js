// Tests a pasted event against the subscriptions, or publishes it.
// The text is sent as it is, because parsing it here would round large integers.

import { request } from "./api.js";
import {
  byId, element, fill, formatCount, formatNumber, latestOnly, linkButton, runOnce, setNotice, setOutcome,
} from "./dom.js";
import { showExplanation } from "./explanation.js";
import { recordQuery, topicOf, withKey } from "./record_parts.js";

const SHOWN_MATCHES = 10;
const input = byId("event");
const outcome = byId("event-outcome");
const nextTest = latestOnly();
const nextExplanation = latestOnly();

export function startEventForm(onPublished) {
  byId("event-form").oninput = clearResults;
  // Enter in a field presses the first button, so only the button itself can publish.
  byId("event-form").onsubmit = (event) => {
    event.preventDefault();
    if (event.submitter === byId("publish")) runOnce(event.submitter, () => publish().then(onPublished, showError));
    else test();
  };
}

/** Remove the last results, cancel those that are on their way, and return the signal for the next test. */
function clearResults() {
  nextExplanation();
  setNotice(outcome, null);
  input.ariaInvalid = false;
  byId("event-matches").hidden = byId("event-explanation").hidden = true;
  return nextTest();
}

async function test() {
  const signal = clearResults();
  let event = input.value;
  let id = byId("event-subscription").value.trim();
  setOutcome(outcome, "", "Matching…");
  try {
    event = withKey(event, byId("event-key").value);
    const { matches, total } = await request("POST", "match?total=true", event, signal);
    showMatches(matches, total, event, id);
    id ||= matches[0]?.id;
  } catch (error) {
    // The job creates the index with its first subscription.
    const isEmpty = error.status === 503 && (await hasNoSubscriptions(signal));
    if (signal.aborted) return;
    if (isEmpty) setOutcome(outcome, "warn", "There are no subscriptions yet. Enter a filter and subscribe first.");
    else showError(error);
    if (isEmpty || error.status !== 503) return; // an explanation needs no index
  }
  if (id) explain(id, event);
}

function hasNoSubscriptions(signal) {
  return request("GET", "subscriptions?limit=1", undefined, signal).then((page) => !page.subscriptions.length, () => false);
}

function showMatches(matches, total, event, explainedId) {
  if (!matches.length) {
    const advice = explainedId ? "" : " To see why, enter an id under “Explain for” and test again.";
    setOutcome(outcome, "warn", `No subscription matches.${advice}`);
    return;
  }
  const limit = total > matches.length ? `, of which the best ${formatNumber(matches.length)} would be notified` : "";
  const miss = explainedId && !matches.some(({ id }) => id === explainedId) ? ` ${explainedId} would not be notified.` : "";
  const count = formatCount(total, "subscription", "subscriptions");
  setOutcome(outcome, miss ? "warn" : "good", `This event matches ${count}${limit}.${miss} A test ignores alert policies.`);
  const links = matches.slice(0, SHOWN_MATCHES).map(({ id }) => linkButton(id, `Explain ${id}`, () => explain(id, event)));
  const more = matches.length - links.length;
  fill(byId("event-matches"), links, more > 0 && element("span.muted", `and ${formatNumber(more)} more`));
  byId("event-matches").hidden = false;
}

function explain(id, event) {
  byId("event-explanation").hidden = false;
  showExplanation(byId("event-explanation"), `{"subscription": ${JSON.stringify(id)}, "event": ${event}}`, nextExplanation());
}

async function publish() {
  const event = input.value;
  clearResults();
  const query = recordQuery(event, byId("event-key").value);
  setOutcome(outcome, "", "Publishing…");
  const { topic, partition, offset } = await request("POST", query.size ? `events?${query}` : "events", event);
  const remark = (topicOf(event) ?? topic) === topic ? "" : " The job takes $topic from the record, not from the event.";
  setOutcome(outcome, remark ? "warn" : "good", `Published to ${topic}, partition ${partition}, offset ${offset}.${remark}`);
}

function showError(error) {
  setOutcome(outcome, "bad", error.message);
  input.ariaInvalid = error.status === 422;
}
