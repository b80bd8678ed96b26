// The filter editor: highlighting, inline errors, the preview, and subscribing.

import { findSubscription } from "./api.js";
import { byId, element, fill, formatCount, latestOnly, runOnce, setNotice, setOutcome, setText, sleep } from "./dom.js";
import { hasComment, highlight } from "./highlight.js";
import { formatLabels, parseLabels } from "./labels.js";
import { readPolicy, showPolicy, summarisePolicy } from "./policy.js";
import { fetchPreview, renderPreview } from "./preview.js";
import { ask, dismissQuestion } from "./question.js";
import { saveSubscription } from "./saving.js";

const TYPING_SECONDS = 0.3;
const CHECK_MS = 10_000;
const filter = byId("filter");
const scope = byId("scope");
const nextPreview = latestOnly();
const commented = new Set(); // the ids that this page has saved with comments

// The stored subscription that the form stands for, or null, and the form's fields and condition when it was loaded or saved.
// Each filling of the form has its own object, so a slow save cannot affect a later one.
let opened = { stored: null, fields: readFields(), condition: null, isDeleted: false };

export function startEditor(onSaved) {
  filter.oninput = scope.oninput = byId("mode").onchange = byId("threshold").oninput = byId("policy").oninput = refresh;
  filter.onscroll = () => (byId("highlight").scrollTop = filter.scrollTop);
  byId("id").oninput = showStored;
  byId("editor").oninput = clearOutcome;
  byId("clear").onclick = () => mayDiscard("Discard the unsaved changes in the form?") && fillForm(null);
  addEventListener("beforeunload", (event) => hasDraft() && event.preventDefault());
  addEventListener("reconnect", refresh);
  byId("editor").onsubmit = (event) => {
    event.preventDefault();
    runOnce(byId("save"), () => save().then(onSaved));
  };
  refresh();
}

/** Open a subscription in the form. */
export function edit(subscription) {
  if (mayDiscard(`Discard the unsaved changes in the form, and edit ${subscription.id}?`)) fillForm(subscription);
}

const mayDiscard = (question) => !hasDraft() || confirm(question);

/** Say so if the form's subscription has been deleted, here or elsewhere. `listed` has some that exist. */
export async function checkOpened(listed, signal) {
  const form = opened;
  const { stored } = form;
  if (!stored) return;
  const exists = listed.some(({ id }) => id === stored.id) || (await findSubscription(stored.id, signal));
  if (form !== opened || form.stored !== stored) return;
  form.isDeleted = !exists;
  if (form.isDeleted && byId("saved").matches(".accepted")) setNotice(byId("saved"), null);
  showStored();
}

function fillForm(subscription) {
  filter.value = subscription?.filter ?? "";
  scope.value = subscription?.scope ?? "";
  byId("id").value = subscription?.id ?? "";
  byId("priority").value = subscription?.priority || "";
  byId("mode").value = subscription?.mode ?? "all";
  byId("threshold").value = subscription?.threshold ?? 0.5;
  byId("labels").value = formatLabels(subscription?.labels ?? {});
  byId("paused").checked = Boolean(subscription?.paused);
  showPolicy(subscription?.alert);
  const kept = ["topic", "not_before", "not_after"].filter((name) => subscription?.[name]);
  setNotice(byId("kept"), kept.length ? `Also saved: ${kept.map((name) => `${name} ${subscription[name]}`).join(", ")}.` : null);
  opened = { stored: subscription, fields: readFields(), condition: condition(), isDeleted: false };
  clearOutcome();
  showStored();
  refresh();
  filter.focus();
}

/** Follow a pause from the list, so that the next update neither undoes it nor takes it for someone else's. */
export function showPaused(before, after) {
  if (opened.stored?.etag !== before.etag) return;
  opened.stored = after;
  opened.fields.paused = byId("paused").checked = after.paused;
}

/** Point out the job's top-k limit, which can keep a matching subscription from being notified. */
export function showTop(top) {
  setNotice(byId("top"), top > 0 ? `Each event notifies only its top ${top} matches. A priority raises the score.` : null);
}

function readFields() {
  const inputs = [...byId("editor").querySelectorAll("input, select, textarea")];
  return Object.fromEntries(inputs.map(({ id, name, type, checked, value }) => [id || name, type === "checkbox" ? checked : value]));
}

const isSame = (a, b) => JSON.stringify(a) === JSON.stringify(b);

const hasDraft = () => !isSame(readFields(), opened.fields);

/** Only a newly typed id is trimmed, because a stored one may have spaces around it. */
const readId = () => (opened.stored && byId("id").value === opened.fields.id ? opened.stored.id : byId("id").value.trim());

const isUpdate = () => opened.stored?.id === readId() && !opened.isDeleted;

/** Show what the button would do. */
function showStored() {
  setText(byId("save"), isUpdate() ? "Update" : "Subscribe");
  const isGone = opened.isDeleted && opened.stored.id === readId();
  setNotice(byId("deleted"), isGone ? `${opened.stored.id} has been deleted. Subscribe creates it again.` : null);
}

const hasComments = () => hasComment(filter.value) || hasComment(scope.value);

function condition() {
  const mode = byId("mode").value;
  const threshold = mode === "threshold" ? Number(byId("threshold").value) : null;
  return { filter: filter.value, scope: scope.value.trim() ? scope.value : undefined, mode, threshold, alert: readPolicy() };
}

async function refresh() {
  const signal = nextPreview();
  const preview = byId("preview");
  byId("threshold-field").hidden = byId("mode").value !== "threshold";
  byId("comments").hidden = !hasComments() && !commented.has(opened.stored?.id);
  summarisePolicy();
  paint();
  if (!filter.value.trim()) {
    showError(null);
    preview.classList.remove("stale");
    fill(preview, element("p.empty", "Type a filter to see which recent events it would match."));
    return;
  }
  preview.classList.add("stale");
  await sleep(TYPING_SECONDS);
  try {
    fill(preview, renderPreview(await fetchPreview(condition(), signal), Boolean(scope.value.trim())));
    preview.classList.remove("stale");
    showError(null);
  } catch (error) {
    if (!signal.aborted) showError(error);
  }
}

function paint(errorAt) {
  fill(byId("highlight"), highlight(filter.value, errorAt), "\n");
  filter.onscroll();
}

function showError(error) {
  const place = error?.line ? `Line ${error.line}, column ${error.column}: ` : "";
  const isInPolicy = Boolean(error?.path?.startsWith("$.alert"));
  const isInScope = Boolean(error?.path?.startsWith("$.scope"));
  const placeInUntil = error?.path?.replace("$.alert.", ", ").match(/^, until, line.*/)?.[0] ?? "";
  const field = isInPolicy ? `Alert policy${placeInUntil}: ` : isInScope && `${error.path.replace("$.scope", "Scope")}: `;
  setNotice(byId("filter-error"), error && (field || place) + error.message);
  filter.ariaInvalid = error?.status === 422 && !field;
  scope.ariaInvalid = isInScope;
  if (place) paint(stringIndex(filter.value, error.line, error.column));
}

/** Convert a line and a column in code points, both from 1, to an index in UTF-16 units. */
function stringIndex(text, line, column) {
  const lines = text.split("\n").slice(0, line);
  const before = [...lines.pop()].slice(0, column - 1).join("");
  return [...lines, before].join("\n").length;
}

async function save() {
  const form = opened;
  const id = readId();
  const fields = readFields();
  let base = isUpdate() ? form.stored : null;
  const wanted = condition();
  const dropsComments = hasComments();
  try {
    const labels = parseLabels(fields.labels);
    const isNew = !base || !isSame(wanted, form.condition);
    const notes = isNew ? await confirmDoubts(id, wanted, base ? "Update" : "Subscribe") : [];
    if (!notes) return;
    if (base && form.stored !== base) {
      // The list has paused or resumed it during the check.
      base = form.stored;
      fields.paused = Boolean(base.paused);
    }
    // An update or a copy keeps the fields that the form cannot edit: the output topic and the validity period.
    const record = { ...form.stored, ...wanted, id, priority: Number(fields.priority), labels, paused: fields.paused };
    showOutcome("", `Waiting for the job to accept ${id}…`);
    const receipt = await saveSubscription(id, record, base);
    if (!receipt) return showOutcome("warn", "Nothing was saved. To see the stored version, press Edit in the list.");
    Object.assign(form, { stored: { ...record, etag: receipt.etag }, fields, condition: wanted, isDeleted: false });
    if (dropsComments) commented.add(id);
    else commented.delete(id);
    showStored();
    notes.push(...(receipt.warnings ?? []).map((warning) => ` Warning: ${warning}.`));
    if (form === opened && hasDraft()) notes.push(" Your later changes are not saved.");
    showOutcome(notes.length ? "warn" : "good", `The job has accepted ${id}.${notes.join("")}`);
    byId("saved").classList.add("accepted");
  } catch ({ status, message }) {
    const isUnsaid = status === 422 && base && !base.paused && !message.includes("previous version");
    showOutcome("bad", `${form === opened ? "" : `${id}: `}${message}${isUnsaid ? "; the previous version still matches" : ""}`);
  }
}

/** Return the notes for the outcome, or null not to save. Without a preview, the write finds out whether it is valid. */
async function confirmDoubts(id, wanted, verb) {
  const focused = document.activeElement;
  const fields = readFields();
  showOutcome("", `Checking ${id} on the latest events…`);
  const report = await fetchPreview(wanted, AbortSignal.timeout(CHECK_MS)).catch(() => null);
  if (!report) return [" It was not compared with events, because the preview failed."];
  if (!report.doubts.length) {
    const isUnchecked = wanted.scope && !report.events;
    return isUnchecked ? [" It was not compared with events, because no recent event is in its scope."] : [];
  }
  if (!isSame(fields, readFields())) {
    showOutcome("warn", `${id} was not saved, because the form changed while it was checked.`);
    return null;
  }
  setNotice(byId("saved"), null);
  const basis = report.events ? `The check used the latest ${formatCount(report.events, "event", "events")}. ` : "";
  const isWaiting = focused === document.activeElement;
  return (await ask(`${basis}Save ${id} anyway?`, report.doubts, `${verb} anyway`, isWaiting)) ? [] : null;
}

function clearOutcome() {
  setNotice(byId("saved"), null);
  dismissQuestion();
}

function showOutcome(tone, message) {
  setOutcome(byId("saved"), tone, message);
  if (byId("editor").contains(document.activeElement)) byId("saved").scrollIntoView({ block: "nearest" });
}
