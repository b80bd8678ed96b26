// Colours filter text. This is only a display aid: the server parses and validates filters.

import { element } from "./dom.js";

const MAX_HIGHLIGHTED = 20000;
const TOKENS = /--.*|\/\*[^]*?(?:\*\/|$)|'[^']*'?|"[^"]*"?|`[^`]*`?|-?\d[\d.]*|[\p{L}_][\p{L}\d_.]*|\s+|[^]/gu;
const KEYWORDS = new Set(
  "all and any at between contains ends exists has in is least like matches not of or starts where with within".split(" "),
);

/** Return the text as nodes. The token at the string index `errorAt`, if given, is marked. */
export function highlight(text, errorAt = -1) {
  if (text.length > MAX_HIGHLIGHTED) return [text];
  const nodes = [...text.matchAll(TOKENS)].map(({ 0: token, index }) => {
    if (index <= errorAt && errorAt < index + token.length) return element("mark", token);
    const kind = kindOf(token);
    return kind ? element(`span.${kind}`, token) : token;
  });
  return errorAt >= text.length ? [...nodes, element("mark", "\u00a0")] : nodes;
}

export const filterCode = (text) => element("code", highlight(text));

export const hasComment = (text) => (text.match(TOKENS) ?? []).some((token) => kindOf(token) === "comment");

function kindOf(token) {
  if (token.startsWith("--") || token.startsWith("/*")) return "comment";
  if (token.startsWith("'")) return "string";
  if (/^(-?\d|(true|false|null)$)/i.test(token)) return "literal";
  return KEYWORDS.has(token.toLowerCase()) ? "keyword" : null;
}
