// Turns what people type or paste into what the API takes.

import { ApiError, request, statusOf } from "./api.js";
import { bytesOf, nameOf, rawOf } from "./bytes.js";
import { utcOffset, visible } from "./format.js";

/** @typedef {{since?: string, until?: string}} Span */
/**
 * Where a list of records starts: the parameter `offset` of a read, and the span if it has times. `withZone` replaces
 * a text that would mean another time tomorrow, or elsewhere.
 * @typedef {{offset: string, span?: Span, withZone?: string}} Start
 */

/** The server's limit. */
const MAX_PATTERN_BYTES = 1024;

/** A longer key or header is shown only in part. Searching for that part would find nothing. */
export const MAX_CHIP_CHARACTERS = 4096;

/** @param {string} detail */
export const badInput = (detail) => new ApiError(400, { detail });

/**
 * The hex digits in a text that was copied from a binary value: from its line in the list, or from its dump.
 * @param {string} text
 */
function hexIn(text) {
  // A browser pastes a line break as a space.
  const withoutColumns = text.replace(/^(hex: ?|[0-9a-f]{6} {2})/, "").replace(/ {2}.{16} [0-9a-f]{6} {2}/g, " ");
  // Without a prefix or a position, only pairs with spaces look like bytes, whereas `10` or `cafe` is text.
  const pairs = withoutColumns === text ? /^[0-9a-f]{2}( [0-9a-f]{2})+$/ : /^[0-9a-f]{2}( ?[0-9a-f]{2})*(?=$| {2})/i;
  return withoutColumns.match(pairs)?.[0];
}

/**
 * The regular expression that finds a text, also one that was copied from a value as it is shown: with other spaces
 * around JSON's punctuation, with an escape for a control character, or as hex.
 * @param {string} typed
 * @param {string} flags
 */
function patternOf(typed, flags) {
  const text = typed.trim() || typed;
  const tokens = /\s*([{}[\],:])\s*|(\s+)|\\u([0-9a-f]{4})|[\\.+*?()|^$]/g;
  const literal = text.replace(tokens, (token, punctuation, spaces, code) => {
    if (punctuation) return `\\s*\\${punctuation}\\s*`;
    if (spaces) return "\\s+";
    const isEscape = code && visible(String.fromCharCode(parseInt(code, 16))) === token;
    return isEscape ? `(?:${token}|\\${token})` : `\\${token}`;
  });
  const digits = hexIn(text);
  const bytes = digits ? `|(?-iu:${digits.replace(/ ?(\w\w)/g, "\\x$1")})` : "";
  const pattern = flags + literal.replaceAll("\\s*\\s*", "\\s*") + bytes;
  if (new Blob([pattern]).size > MAX_PATTERN_BYTES) throw badInput("the text is too long: search for a part of it");
  return pattern;
}

/**
 * Splits `NAME=VALUE` or `NAME: VALUE` at its first separator. A name writes a colon of its own as `\:`.
 * @param {string} typed
 */
export function headerOf(typed) {
  const parts = typed.match(/^\s*((?:\\.|[^=:\\])*)(?:=|: *)(.*)$/s);
  if (!parts) throw badInput(`\`${typed}\` is not a header: use NAME=VALUE or NAME:VALUE`);
  return { name: nameOf(parts[1]), ...bytesOf(parts[2]) };
}

/**
 * The parameters of a read for those of a view; `undefined` without a condition.
 * @param {import("./links.js").Parameters} parameters
 */
export function filterOf({ text, grep, invert, ignore_case, key, key_part, header }) {
  if (!(text || grep || key || header)) return undefined;
  if ([key, header].some((typed) => typed?.length > MAX_CHIP_CHARACTERS))
    throw badInput("the key or header is too long to search for");
  const flags = ignore_case ? "(?i)" : "";
  return {
    grep: grep ? flags + grep : text && patternOf(text, flags),
    invert_match: Boolean(invert && (text || grep)),
    key: key && !key_part && rawOf(bytesOf(key)),
    key_grep: key && key_part && patternOf(key, flags),
    match_json: Boolean(key && !key_part),
    header: header && headerFilter(header),
    match_longs: Boolean(key || header),
  };
}

/**
 * Says which options of a search have no effect, or less than people may expect.
 * @param {import("./links.js").Parameters} parameters
 */
export function unusedOptions({ text, grep, regex, invert, ignore_case, key, key_part, header, offset, live }) {
  const isKeyPart = key && key_part;
  const options = [ignore_case && !isKeyPart && "“Ignore case”", (grep || regex) && "“Regex”", invert && "“Invert”"];
  const chosen = options.flatMap((option) => option || []);
  const subject = `${new Intl.ListFormat("en").format(chosen)} ${chosen.length > 1 ? "apply" : "applies"}`;
  const notes = [];
  if (chosen.length && !text && !grep) notes.push(`${subject} only to “Value contains”, which is empty.`);
  else if (chosen.length && (key || header)) notes.push(`${subject} only to “Value contains”.`);
  if (chosen.length && (key || header) && !isKeyPart)
    notes.push("A key or a header has to match exactly, except for the members of a JSON key.");
  if (live && offset) notes.push("The starting point has no effect, since a live tail begins with the newest records.");
  return notes.join(" ");
}

/** @param {string} typed */
function headerFilter(typed) {
  const { name, ...bytes } = headerOf(typed);
  if (name.includes("=")) throw badInput("the server can't search for a header with `=` in its name");
  return Uint8Array.of(...rawOf({ text: `${name}=` }), ...rawOf(bytes));
}

/**
 * Adds the offset that the browser's zone has at a time, unless that time is in UTC.
 * @param {string | null} time
 */
function zoned(time) {
  if (!time || time.endsWith("Z")) return time ?? undefined;
  const minutes = Math.round((Date.parse(`${time}Z`) - Date.parse(time)) / 60_000);
  return `${time.replace("T", " ").replace(/:00$/, "")} ${utcOffset(minutes)}`;
}

/**
 * Lets the server parse a time or a span, as `read --since` does. A time without a zone is in the browser's.
 * @param {string} typed
 * @param {AbortSignal} signal
 * @returns {Promise<Start>}
 */
export async function timeOf(typed, signal) {
  const query = { text: typed.trim(), utc_offset: -60 * new Date().getTimezoneOffset() };
  if (!query.text) throw badInput("enter a time");
  /** @type {{since: string | null, until: string | null}} */
  const parsed = await request("v1/time", { query, signal }).catch((error) => {
    throw statusOf(error) === 400 ? badInput(error.message.replace(/^.*?`text`: /, "")) : error;
  });
  const since = zoned(parsed.since);
  const until = zoned(parsed.until);
  const text = until ? `${since ?? ""}:${until}` : `${since}`;
  const isLocal = [parsed.since, parsed.until].some((time) => time && !time.endsWith("Z"));
  return { offset: since ? `@${text}` : `:@${until}`, span: { since, until }, withZone: isLocal ? text : undefined };
}

/**
 * In one partition, a number is an offset and `A:B` is a range of them, unless that is a time of day.
 * @param {string} typed
 * @param {number} nPartitions
 * @param {AbortSignal} signal
 * @returns {Promise<Start>}
 */
export async function startOf(typed, nPartitions, signal) {
  const offset = typed.trim();
  if (/^(|start|end|-\d+)$/.test(offset)) return { offset };
  if (!/^(\d+|\d*:\d*)$/.test(offset)) return timeOf(offset, signal);
  if (nPartitions === 1 && !/^([01]?\d|2[0-3]):[0-5]\d$/.test(offset)) return { offset };
  return timeOf(offset, signal).catch((error) => {
    if (statusOf(error) !== 400) throw error;
    throw badInput("each partition has offsets of its own: choose one, or type a time");
  });
}
