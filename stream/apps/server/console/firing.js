// The open runs and silences. The server reuses its list, so that reloading costs it little.

import { request } from "./api.js";
import { byId, element, formatDate, formatNumber, formatTime, latestOnly, onSearch, setNotice, setText, updateList } from "./dom.js";
import { searchQuery } from "./labels.js";
import { describePending, formatKey, TONES } from "./policy.js";

const SHOWN = 100;
const list = byId("firing");
const nextLoad = latestOnly();
let search = "";

export function startFiring() {
  onSearch(byId("firing-query"), (text) => {
    search = text;
    updateList(list, []);
    list.nextElementSibling.hidden = true;
    setText(byId("firing-note"), "loading…");
    loadFiring();
  });
}

export async function loadFiring() {
  const signal = nextLoad();
  try {
    const { incidents, total, time, policies } = await request("GET", `firing?limit=${SHOWN}&${searchQuery(search)}`, undefined, signal);
    const items = incidents.map((incident) => {
      const policy = incident.status === "pending" && Object.hasOwn(policies, incident.id) && policies[incident.id];
      return { ...incident, wait: policy && describePending(policy, Date.parse(incident.since), Date.parse(time)) };
    });
    updateList(list, items, (item) => JSON.stringify(item), entry);
    setNotice(list.nextElementSibling, search ? "Nothing that fits this search is firing." : "Nothing is firing.");
    setText(byId("firing-note"), `${total > SHOWN ? `the first ${SHOWN} of ` : ""}${formatNumber(total)} as of ${formatTime(time)}`);
    setNotice(byId("firing-error"), null);
  } catch (error) {
    if (signal.aborted) return;
    setText(byId("firing-note"), "not loaded");
    setNotice(byId("firing-error"), error.message);
  }
}

function entry({ id, key, status, since, incident, wait }) {
  const summary = element(
    "div.row",
    element(`span.pill.${TONES[status]}`, status),
    element("strong", id),
    element("span", key === null ? "(unknown key)" : formatKey(key)),
    element("span.end.muted", `since ${formatDate(since)} · incident ${incident}`),
  );
  return element("li", summary, wait && element("p.muted", wait));
}
