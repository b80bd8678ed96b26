// Labels as text, for the editor and the search boxes: desk=ops, note="any text, in quotes".

const PART = String.raw`\s*("(?:[^"\\]|\\.)*"|[^",=]*)\s*`;
const PAIR = new RegExp(`^${PART}=${PART}(?:,|$)`);
const ADVICE = 'Write name=value, with commas between labels. Put a value that has , = or " in double quotes.';

const quote = (text) => (/^\s|\s$|[",=\p{Cc}]/u.test(text) ? JSON.stringify(text) : text);

export const formatLabels = (labels) => Object.entries(labels).map((pair) => pair.map(quote).join("=")).join(", ");

/** Return the labels, or throw if the text could be read in more than one way. */
export function parseLabels(text) {
  const labels = new Map();
  for (let rest = text.trim(); rest; ) {
    const [read, name, value] = PAIR.exec(rest) ?? [];
    if (!name?.trim()) throw new Error(`“${rest}” is not a label. ${ADVICE}`);
    if (labels.has(unquote(name))) throw new Error(`The label ${name.trim()} is given twice. Give it one value.`);
    labels.set(unquote(name), unquote(value));
    rest = rest.slice(read.length).trim();
  }
  return Object.fromEntries(labels);
}

/** Return the query for a search box: labels, or the start of an id, which needs quotes if it has "=". */
export function searchQuery(text) {
  if (!text.includes("=") || new RegExp(`^${PART}$`).test(text)) return new URLSearchParams({ prefix: unquote(text) });
  return new URLSearchParams(Object.entries(parseLabels(text)).map((pair) => ["label", pair.join("=")]));
}

function unquote(text) {
  try {
    return text.startsWith('"') ? JSON.parse(text) : text.trim();
  } catch {
    throw new Error(`${text} is not a JSON string. Close its quotes, and write a backslash as \\\\.`);
  }
}
