// A value in one line of a list: its start, or the part around the match of a search.

import { HEX_PREFIX, isBinary, rawOf } from "./bytes.js";
import { element, muted } from "./dom.js";
import { hex, visible } from "./format.js";
import { absence } from "./value.js";

/** @typedef {import("./api.js").Bytes} Bytes */

/** More than fits into a line of the widest window. The style sheet cuts the rest. */
const LINE_CHARACTERS = 600;
const LINE_BYTES = LINE_CHARACTERS / 3;

/** How much of a value is looked at for its line. Base64 can be cut only at a multiple of four. */
const START_CHARACTERS = 4096;

/** Kafka Connect's JSON, which Debezium writes, begins each key and value with the same long schema. */
const CONNECT_SCHEMA = /^\{\s*"schema"\s*:\s*(\{|null)/;
const CONNECT_PAYLOAD = /"payload"\s*:/;

/**
 * Kafka Connect's JSON from the name of its payload on; `undefined` for any other text.
 * @param {string} text
 */
export function connectPayload(text) {
  const at = CONNECT_SCHEMA.test(text) ? text.search(CONNECT_PAYLOAD) : -1;
  return at < 0 ? undefined : text.slice(at);
}

/** @param {string} text */
const flat = (text) => text.replace(/[ \t\r\n]+/g, " ");

/** @param {string} text */
const startOf = (text) =>
  visible(
    flat(text)
      .slice(0, LINE_CHARACTERS)
      .replace(/[\ud800-\udbff]$/, ""),
  );

/** @param {string} text */
const endOf = (text) =>
  visible(
    flat(text)
      .slice(-LINE_CHARACTERS)
      .replace(/^[\udc00-\udfff]/, ""),
  );

/** @param {Uint8Array} bytes */
const textOf = (bytes) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);

/** @param {Bytes & {key?: unknown, match?: [number, number]}} record or header */
export function valueLine(record) {
  const { text, value, match } = record;
  if (!text && !value) return absence(record);
  if (match && match[1] > match[0]) return excerpt(record, match);
  if (isBinary(record)) {
    const start = rawOf({ text: text?.slice(0, START_CHARACTERS), value: value?.slice(0, START_CHARACTERS) });
    return element("span", {}, muted(HEX_PREFIX), hex(start.subarray(0, LINE_BYTES), " "));
  }
  const payload = connectPayload(text ?? "");
  if (!payload) return startOf(text?.slice(0, START_CHARACTERS) ?? "");
  return element("span", {}, muted("{…"), startOf(payload.slice(0, START_CHARACTERS)));
}

/**
 * The match, marked, between as much of its surroundings as fits.
 * @param {Bytes} bytes
 * @param {[number, number]} match its start and its end, in bytes
 */
function excerpt(bytes, [start, end]) {
  const raw = rawOf(bytes);
  const isHex = isBinary(bytes);
  const reach = isHex ? LINE_BYTES : START_CHARACTERS;
  const from = Math.max(start - reach, 0);
  const matchEnd = Math.min(end, start + reach);
  const parts = [raw.subarray(from, start), raw.subarray(start, matchEnd), raw.subarray(end, end + reach)];
  const [before, found, after] = isHex
    ? [hex(parts[0], " ").replace(/.$/, "$& "), hex(parts[1], " "), hex(parts[2], " ").replace(/^./, " $&")]
    : [endOf(textOf(parts[0])), startOf(textOf(parts[1])), startOf(textOf(parts[2]))];

  // The style sheet cuts the start of the text before the match, unless all of the line fits.
  const lead = element("span", { class: "lead" }, element("bdi", { dir: "ltr" }, isHex && muted(HEX_PREFIX), before));
  lead.style.setProperty("--rest", `${found.length + after.length}ch`);
  return element("span", { class: "excerpt" }, lead, element("mark", {}, found), after);
}
