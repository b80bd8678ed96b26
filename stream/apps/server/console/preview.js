// Fetches and renders the preview of a filter.

import { request } from "./api.js";
import { attributeList, element, formatCount, formatNumber, formatShare } from "./dom.js";
import { filterCode } from "./highlight.js";

const SHOWN_PREDICATES = 50;
const SUMMARY_ATTRIBUTES = 8;

/** Return the server's report, with the likely mistakes of the whole subscription as `doubts`. */
export async function fetchPreview(condition, signal) {
  const report = await request("POST", "preview", condition, signal);
  const doubts = [...report.warnings, ...report.problems.map((problem) => problem.message)];
  // A report says nothing about the events outside the scope, so it cannot find a misspelt scope.
  if (condition.scope && !report.events) {
    const scope = await request("POST", "preview?show=0", { filter: condition.scope }, signal).catch(() => null);
    signal?.throwIfAborted();
    doubts.push(...(scope?.problems ?? []).map((problem) => `in the scope, ${problem.message}`));
  }
  return { ...report, doubts: [...new Set(doubts)] };
}

export function renderPreview(report, isScoped) {
  const events = isScoped ? "events in the scope" : "events";
  const warnings = [...new Set([...report.doubts, ...(report.alerts?.warnings ?? [])])];
  const notices = () => warnings.map((warning) => element("p.notice.warn", warning));
  if (report.invalid && !report.events) warnings.push(`${formatCount(report.invalid, "record is", "records are")} invalid; check events.format and the dead letters`);
  if (!report.events) return [...notices(), element("p.empty", `The filter is valid. There are no ${events} to preview it on yet.`)];
  if (!report.complete) warnings.push("the filter is slow, so only a part of the sample was evaluated");
  const skipped = report.tombstones ? `, not counting ${formatCount(report.tombstones, "tombstone", "tombstones")}` : "";
  const counts = `${formatNumber(report.matches)} of the latest ${formatNumber(report.events)} ${events} match${skipped}`;
  return [
    element("p.row", element("strong.rate", formatShare(report.match_rate)), element("span.muted", counts)),
    report.alerts && element("p.notice", describeAlerts(report.alerts)),
    ...notices(),
    report.predicates.length > 0 && predicateTable(report),
    report.samples.length > 0 && element("h3", "Best matches"),
    ...report.samples.map(sampleMatch),
  ];
}

function describeAlerts(alerts) {
  const statuses = ["firing", "silent", "resolved"].filter((status) => alerts[status]);
  const sent = formatCount(alerts.firing + alerts.silent + alerts.resolved, "alert", "alerts");
  const kinds = statuses.map((status) => `${formatNumber(alerts[status])} ${status}`).join(", ");
  const details = kinds && ` for ${formatCount(alerts.keys, "key", "keys")} (${kinds})`;
  const matches = formatCount(alerts.matches, "match", "matches");
  return `The policy would have sent ${sent}${details}, from ${matches} over ${formatNumber(alerts.seconds)} s.`;
}

function predicateTable(report) {
  const heading = (name, text, title) => Object.assign(element(name, text), { title });
  const head = element(
    "tr",
    element("th", "Predicate"),
    heading("th.passes", "Passes", "The share of the events that satisfy the predicate"),
    heading("th.number", "Rejects", "Events that do not match, and for which the predicate is a reason"),
    heading("th.number", "Alone", "Events that would match if only this predicate changed"),
  );
  const ranked = report.predicates.toSorted((a, b) => b.rejects - a.rejects).slice(0, SHOWN_PREDICATES);
  return element("table", element("thead", head), element("tbody", ranked.map((one) => predicateRow(one, report))));
}

function predicateRow(predicate, report) {
  const share = formatShare(predicate.passes / report.events);
  const isWorst = predicate.rejects > 0 && predicate.filter === report.most_rejecting;
  const bar = element("span");
  bar.style.width = share;
  const text = element("td", filterCode(predicate.filter), isWorst && " ", isWorst && element("span.pill", "rejects most"));
  text.title = predicate.filter;
  return element(
    isWorst ? "tr.warn" : "tr",
    text,
    element("td", element("span.bar", bar), share),
    element("td.number", formatNumber(predicate.rejects)),
    element("td.number", formatNumber(predicate.rejects_alone)),
  );
}

function sampleMatch({ source, score, attributes }) {
  const first = Object.entries(attributes).slice(0, SUMMARY_ATTRIBUTES);
  const summary = first.flatMap(([name, value]) => [element("span.muted", `${name} `), `${JSON.stringify(value)}\u2002\u2002`]);
  return element(
    "details.sample",
    element("summary", element("code", summary)),
    element("p.muted", `Score ${formatNumber(score, 3)}, from ${source}`),
    attributeList(attributes),
  );
}
