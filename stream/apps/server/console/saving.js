// Saves a subscription, and asks before that would undo someone's change or drop a scope.

import { changeSubscription, findSubscription } from "./api.js";
import { formatLabels } from "./labels.js";
import { formatPolicy } from "./policy.js";

const LOOKUP_FIELDS = ["id", "etag", "activity"];
const FORMATS = {
  labels: (labels) => formatLabels(sorted(labels)),
  alert: (policy) => formatPolicy(sorted(policy), true),
  paused: (paused) => (paused ? "yes" : "no"),
};

/** Write a record over `base`, the version that the user has seen, or null. Return the receipt, or null if declined. */
export async function saveSubscription(id, record, base) {
  for (;;) {
    const dropsScope = base?.scope && !record.scope;
    if (dropsScope && !confirm(`Remove the scope, so that ${id} sees all events?`)) return null;
    try {
      return await changeSubscription("PUT", id, base?.etag, dropsScope ? { ...record, scope: "true" } : record);
    } catch (error) {
      if (error.status !== 412) throw error;
    }
    const present = await findSubscription(id);
    if (!confirm(describeConflict(id, base, present, record))) return null;
    base = present;
  }
}

function describeConflict(id, base, present, record) {
  if (!present) return `${id} has been deleted since you opened it. Create it again?`;
  const news = `${id} ${base ? "has changed since you opened it" : "exists already"}.`;
  const lines = describeDifferences(present, record);
  if (!lines.length) return `${news} It has the same fields as yours. Save it again?`;
  return `${news} Saving would overwrite:\n\n${lines.join("\n")}\n\nReplace these by yours?`;
}

/** Return a line for each field that the record would change. */
function describeDifferences(present, record) {
  const names = Object.keys({ ...present, ...record }).filter((name) => !LOOKUP_FIELDS.includes(name));
  return names.flatMap((name) => {
    const [stored, yours] = [present, record].map((version) => formatField(name, version[name]));
    return stored === yours ? [] : `${name === "alert" ? "alert policy" : name}: ${stored} (yours: ${yours})`;
  });
}

const formatField = (name, value) => (value != null && (FORMATS[name] ?? String)(value)) || "none";

const sorted = (object) => Object.fromEntries(Object.entries(object).toSorted(([a], [b]) => (a < b ? -1 : 1)));
