// Starts the console's panels, and keeps the lists up to date.

import { loadDeadLetters, showRejected, startDeadLetters } from "./dead_letters.js";
import { byId, requireJson, sleep } from "./dom.js";
import { showTop, startEditor } from "./editor.js";
import { startEventForm } from "./event_form.js";
import { loadFiring, startFiring } from "./firing.js";
import { resume, startNotifications } from "./notifications.js";
import { watchStatus } from "./status.js";
import { loadSubscriptions, startSubscriptions } from "./subscriptions.js";

const RELOAD_SECONDS = 5; // the job writes the match counts this often
const MAX_LETTERS_AGE_MS = 30_000;
const PAUSE_PER_WORK = 3;
const MAX_EXTRA_SECONDS = 10;

let rejected; // the job's dead-letter counter, if its metrics are reachable
let lettersLoaded = { rejected, time: 0 };

/** Call `reload` for ever, but not in a hidden tab. A slow one is called less often, to spare the server. */
async function repeat(reload) {
  for (;;) {
    const began = performance.now();
    await reload();
    const seconds = (performance.now() - began) / 1000;
    await sleep(RELOAD_SECONDS + Math.min(PAUSE_PER_WORK * seconds, MAX_EXTRA_SECONDS));
    if (document.hidden) await new Promise((shown) => document.addEventListener("visibilitychange", shown, { once: true }));
  }
}

/** Each load reads the topic, so it is rare unless the counter shows a change or the last load failed. */
async function loadNewDeadLetters() {
  if (rejected === lettersLoaded.rejected && Date.now() < lettersLoaded.time + MAX_LETTERS_AGE_MS) return;
  const began = { rejected, time: Date.now() };
  if (await loadDeadLetters()) lettersLoaded = began;
}

// The second click of a double click, or a held key, would repeat an action, or press the button that has taken its place.
for (const type of ["click", "keydown"]) {
  addEventListener(type, (event) => {
    const isRepeat = event.detail > 1 || (event.repeat && event.key === "Enter");
    if (!isRepeat || !event.target.closest(type === "click" ? "button:not(#previous, #next)" : "button, input")) return;
    event.preventDefault();
    event.stopPropagation();
  }, { capture: true });
}

startEditor(loadSubscriptions);
startEventForm(resume);
startNotifications();
startSubscriptions();
startDeadLetters();
startFiring();
repeat(loadSubscriptions);
repeat(loadNewDeadLetters);
repeat(loadFiring);
watchStatus(({ top, rates, events_format, subscriptions_format }) => {
  rejected = rates && Object.values(rates.dead_letters).reduce((sum, count) => sum + count, 0);
  showTop(top);
  requireJson(byId("publish"), byId("event-format"), events_format);
  requireJson(byId("save"), byId("subscription-format"), subscriptions_format);
  showRejected(rejected);
});
