// The latest records that the job rejected.

import { request } from "./api.js";
import { byId, element, formatDate, formatNumber, latestOnly, setNotice, setText, updateList } from "./dom.js";

const SHOWN = 50;
const list = byId("letters");
const nextLoad = latestOnly();

export function startDeadLetters() {
  byId("reload-letters").onclick = loadDeadLetters;
}

/** Show the job's own counter, which starts from zero with the job. */
export function showRejected(count) {
  setText(byId("letters-note"), `newest first${count ? `; ${formatNumber(count)} since the job started` : ""}`);
}

/** Reload the list, and the tile that counts it. Return whether that succeeded. */
export async function loadDeadLetters() {
  const signal = nextLoad();
  try {
    const letters = (await request("GET", `dead-letters?limit=${SHOWN + 1}`, undefined, signal)).dead_letters;
    updateList(list, letters.slice(0, SHOWN), (letter) => JSON.stringify(letter), entry);
    list.nextElementSibling.hidden = false;
    setText(byId("letter-count"), letters.length > SHOWN ? `${SHOWN}+` : String(letters.length));
    setNotice(byId("letters-error"), null);
    return true;
  } catch (error) {
    if (!signal.aborted) setNotice(byId("letters-error"), error.message);
    return false;
  }
}

function entry({ reason, message, topic, partition, offset, time, key, value }) {
  const origin = `${topic}/${partition}/${offset}${time ? ` · ${formatDate(time)}` : ""}`;
  return element(
    "li",
    element("div.row", element("span.pill.bad", reason), element("strong", key), element("span.end.muted", origin)),
    element("p", message),
    value !== null && element("code.muted", value),
  );
}
