// Requests to the HTTP API. The user is asked for a token when the server wants one.

import { byId, setNotice, setOutcome } from "./dom.js";

const TOKEN = "tocsin-token";
const LINK = "#sign-in=";
const NO_RESPONSE = "The server does not respond; check that tocsin serve is running.";
let signingIn = null;
let isOffline = false;
const linkUsed = useLink();

// Opening the link in a tab that already shows the console loads nothing.
addEventListener("hashchange", () => location.hash.startsWith(LINK) && location.reload());

// The id is not part of the path, because browsers resolve the segments "." and ".." even if they are encoded.
const subscriptionPath = (id) => `subscription?id=${encodeURIComponent(id)}`;

/** Return the accepted subscription with this id, or null. */
export function findSubscription(id, signal) {
  return request("GET", subscriptionPath(id), undefined, signal).catch((error) => {
    if (error.status !== 404) throw error;
    return null;
  });
}

/** Change the version that has this `etag`, or for none, an id that must be new. Return the receipt and the new tag. */
export async function changeSubscription(method, id, etag, body) {
  const condition = etag ? { "If-Match": etag } : { "If-None-Match": "*" };
  // A new job can take longer than the default timeout for its first micro-batch.
  const response = await send(method, `${subscriptionPath(id)}&timeout=120`, body, undefined, condition);
  // A proxy that compresses responses marks their tags as weak.
  return { ...(await response.json()), etag: response.headers.get("ETag")?.replace(/^W\//, "") };
}

/**
 * Return the decoded response. A body that is a string is sent as it is, and any other as JSON.
 * A failure throws an error with the fields of the server's error body.
 */
export async function request(method, path, body, signal) {
  const response = await send(method, path, body, signal);
  return response.status === 204 ? null : parseJson(await response.text());
}

/** Parse JSON, but keep the digits of a large integer as raw JSON: rounded, it would be another alert key. */
export function parseJson(text) {
  return JSON.parse(text, (_, value, context) => {
    const isRounded = Number.isInteger(value) && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source);
    return isRounded ? JSON.rawJSON(context.source) : value;
  });
}

/** Yield the server-sent events of a path. EventSource is no use here, because it cannot send a token. */
export async function* serverEvents(path, signal) {
  const response = await send("GET", path, undefined, signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const read = () => reader.read().catch(() => Promise.reject(new Error(NO_RESPONSE)));
  let rest = "";
  for (let chunk = await read(); !chunk.done; chunk = await read()) {
    const messages = (rest + chunk.value).split("\n\n");
    rest = messages.pop();
    for (const message of messages) {
      const fields = /^event: (\w+)\ndata: (.*)$/s.exec(message);
      if (fields) yield { type: fields[1], data: parseJson(fields[2]) };
    }
  }
}

async function send(method, path, body, signal, condition) {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  await linkUsed;
  for (;;) {
    const token = sessionStorage.getItem(TOKEN);
    const headers = { "Content-Type": "application/json", ...condition, ...(token && { Authorization: `Bearer ${token}` }) };
    const wasOffline = isOffline; // the response to an earlier request is no sign of a return
    const response = await fetch(`api/${path}`, { method, headers, body: text, signal }).catch((error) => {
      isOffline ||= !signal?.aborted;
      throw signal?.aborted ? error : new Error(NO_RESPONSE);
    });
    if (wasOffline && isOffline) showReconnection();
    if (response.ok) return response;
    if (response.status !== 401) {
      const error = await response.json().catch(() => ({ message: `The server responded with ${response.status}.` }));
      throw Object.assign(new Error(), error, { status: response.status });
    }
    if (token === sessionStorage.getItem(TOKEN)) await (signingIn ??= askForToken(token !== null));
  }
}

/** A failed action keeps a notice, because it is not repeated. The lists and the preview load again. */
function showReconnection() {
  isOffline = false;
  for (const notice of document.querySelectorAll(".notice:not([role=alert])")) {
    if (notice.textContent.includes(NO_RESPONSE)) setOutcome(notice, "warn", "The server is back, but this step got no answer. Try it again.");
  }
  dispatchEvent(new Event("reconnect"));
}

/** Exchange the code in the server's link for the token. If that fails, the user is asked for the token. */
async function useLink() {
  if (!location.hash.startsWith(LINK)) return;
  const body = location.hash.slice(LINK.length);
  history.replaceState(null, "", location.pathname);
  const response = await fetch("sign-in", { method: "POST", body }).catch(() => null);
  if (response?.ok) sessionStorage.setItem(TOKEN, (await response.json()).token);
}

async function askForToken(wasRejected) {
  const dialog = byId("sign-in");
  setNotice(byId("token-error"), wasRejected ? "The server rejected this token." : null);
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener("close", resolve, { once: true }));
  if (byId("token").validity.valid) sessionStorage.setItem(TOKEN, byId("token").value.trim());
  byId("token").value = "";
  signingIn = null;
}
