// Turns what people type or paste into what the API takes.

import { ApiError } from "./api.js";
import { bytesOf, nameOf, rawOf } from "./bytes.js";
import { time, visible } from "./format.js";

/** The server's limit. */
const MAX_PATTERN_BYTES = 1024;

/** A longer key or header is shown only in part. Searching for that part would find nothing. */
export const MAX_CHIP_CHARACTERS = 4096;

/** @param {string} detail */
const badInput = (detail) => new ApiError(400, { detail });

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
 * Adds the browser's zone to times that have none, so that they mean what is shown, and a link means the same anywhere.
 * @param {string} typed a time, or a range of them
 */
export function withZone(typed) {
  const times = /today|yesterday|(\d{4}-\d\d-\d\d)(?:[T ](\d\d(?::\d\d(?!\d)){0,2}(?:\.\d+)?))?( ?[+\-[ZUG])?/gi;
  return typed.trim().replace(times, (whole, day, clock = "00:00", zone) => {
    if (zone) return whole;
    const today = new Date();
    if (/^y/i.test(whole)) today.setDate(today.getDate() - 1);
    day ??= time(today.getTime()).slice(0, 10);
    const local = new Date(`${day}T${clock.padEnd(5, ":00")}`).getTime();
    return Number.isNaN(local) ? whole : `${day} ${clock} ${time(local).slice(-6)}`;
  });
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
 * The parameter `offset` of a read. A time needs no `@` here.
 * @param {string} typed
 * @param {number} nPartitions
 */
export function offsetOf(typed, nPartitions) {
  const text = typed.trim();
  const isOffset = /^(\d+|\d*:\d*)$/.test(text);
  if (isOffset && nPartitions > 1) throw badInput("each partition has offsets of its own: choose one, or type a time");
  return isOffset || /^(start|end|-\d+|:?@.*)$/.test(text) ? text : `@${text}`;
}
