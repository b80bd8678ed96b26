// Shows why a subscription matches an event, as a tree.

import { request } from "./api.js";
import { attributeList, element, fill, formatNumber } from "./dom.js";
import { filterCode } from "./highlight.js";
import { formatKey } from "./policy.js";

const SHOWN_NODES = 300;
const SHOWN_VALUES = 5;
const CITED = { firing: "the match that fired", silent: "the last match before the silence", resolved: "the event that ended it" };

/** Fill a panel with the response to an explain request. `notified` and `alert` are a notification's score and alert. */
export async function showExplanation(panel, body, signal, notified, alert) {
  if (body.position?.partition < 0) {
    fill(panel, describeAlert(alert, `${whyNoEvent(alert)}, so there is no event to explain.`));
    return;
  }
  fill(panel, element("p.muted", "Reading the event…"));
  try {
    fill(panel, renderExplanation(await request("POST", "explain", body, signal), notified, alert));
  } catch (error) {
    if (!signal.aborted) fill(panel, element("p.notice.bad", error.message));
  }
}

function whyNoEvent({ status, reason }) {
  if (status === "silent") return "The key is expected but has not matched";
  return reason ? "The incident was dropped" : "The run has lapsed";
}

function describeAlert({ status, key, reference, total, incident, reason }, remark) {
  const detail = reference ? `was ${formatKey(reference)}` : total && `total ${JSON.stringify(total)}`;
  const details = [`Alert ${status} ${formatKey(key)}`.trim(), detail, reason, incident && `incident ${incident}`];
  return element("p.notice", `${details.filter(Boolean).join(", ")}. ${remark}`);
}

function renderExplanation({ explanation, attributes, warnings = [] }, notified = explanation.score, alert = null) {
  const { subscription, matches, score, priority, in_time, validity_hint, in_scope, scope, paused, place, nodes } = explanation;
  const verdict = matches ? element("span.pill.good", `score ${formatNumber(score, 3)}`) : element("span.pill.bad", "no match");
  const hasOtherScore = !paused && (alert?.status === "resolved" ? (score ?? 0) : score) !== notified;
  const change = explanation.changed_after_event
    ? `was changed after the event, at ${explanation.changed_at}`
    : hasOtherScore && "has changed since";
  return [
    element(
      "p.row",
      element("strong", subscription),
      verdict,
      place?.rank && element("span.muted", `rank ${formatNumber(place.rank)}`),
      matches && priority !== 0 && element("span.muted", `including a priority of ${formatNumber(priority, 3)}`),
    ),
    alert && describeAlert(alert, `This explains ${CITED[alert.status]}.`),
    paused && element("p.notice.warn", "The subscription is paused, so it matches nothing."),
    change && element("p.notice.warn", `The subscription ${change}. This explains its current version.`),
    place?.reason && element("p.notice.warn", `Outranked in the current index: ${place.reason}.`),
    in_time === false && element("p.notice.warn", "The event's time is outside the subscription's validity period."),
    validity_hint && element("p.notice.warn", validity_hint),
    in_scope === false && element("p.notice.warn", "The event is outside the subscription's scope, so the filter does not apply."),
    ...(scope ? [element("p.muted", "Scope"), tree(scope.slice(0, SHOWN_NODES)), element("p.muted", "Filter")] : []),
    tree(nodes.slice(0, SHOWN_NODES)),
    nodes.length > SHOWN_NODES && element("p.muted", `and ${formatNumber(nodes.length - SHOWN_NODES)} more nodes`),
    ...warnings.map((warning) => element("p.muted", `Warning: ${warning}`)),
    element("details", element("summary.muted", "Event"), attributeList(attributes)),
  ];
}

function tree(nodes) {
  const root = element("ul.tree");
  const lists = [];
  for (const node of nodes) {
    lists[node.node] = node.filter === undefined ? element("ul") : null;
    (lists[node.parent] ?? root).append(element("li", nodeRow(node), lists[node.node]));
  }
  return root;
}

function nodeRow(node) {
  const truth = element(node.holds ? "span.truth.good" : "span.truth.bad", node.holds ? "✓" : "✕");
  Object.assign(truth, { role: "img", ariaLabel: String(node.holds) });
  return element(
    "div.row",
    truth,
    element("span", filterCode(node.filter ?? node.op), node.filter !== undefined && element("span.evidence", evidence(node))),
    node.counts && node.score ? element("span.end.muted", `${node.score > 0 ? "+" : ""}${formatNumber(node.score, 3)}`) : null,
  );
}

function evidence({ hint, wrong_type, found, met, values }) {
  const seen = met.length ? met : values;
  const listed = seen.slice(0, SHOWN_VALUES).map((value) => JSON.stringify(value)).join(", ");
  return hint ?? wrong_type ?? found ?? (seen.length ? `event has ${listed}${seen.length > SHOWN_VALUES ? ", …" : ""}` : "absent");
}
