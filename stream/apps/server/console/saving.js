// Saves a subscription, and asks before that would undo someone's change or drop a scope.

import { changeSubscription, findSubscription } from "./api.js";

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
    if (!confirm(describeConflict(id, base, present))) return null;
    base = present;
  }
}

function describeConflict(id, base, present) {
  if (!present) return `${id} has been deleted since you opened it. Create it again?`;
  const news = base ? "has changed since you opened it" : "exists already";
  return `${id} ${news}. It is ${present.paused ? "paused" : "active"}, with this filter:\n\n${present.filter}\n\nReplace all of its fields by yours?`;
}
