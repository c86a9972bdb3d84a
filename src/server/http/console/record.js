// A record in a list: where and when it was stored, its key, its headers and its value.

import { element, muted, row } from "./dom.js";
import { count, hex, time, visible } from "./format.js";
import { logLink } from "./links.js";
import { addValue } from "./value.js";

/** @typedef {import("./api.js").Partition} Partition */

const CHIP_CHARACTERS = 200;
const MAX_CHIPS = 50;

/** Kafka's value for a record without a producer's timestamp. */
const NO_TIMESTAMP = -1;

/**
 * @param {Partition} log
 * @param {import("./scan.js").Range} gap
 * @param {string} reason
 */
export function gapItem({ name }, { from, end }, reason) {
  const what = end - from === 1n ? `Offset ${from} of ${name} is` : `Offsets ${from} to ${end - 1n} of ${name} are`;
  return element("li", { class: "problem" }, `${what} missing: ${reason}`);
}

/**
 * @param {Partition} log
 * @param {import("./api.js").LogRecord} record
 */
export function recordItem(log, record) {
  const { offset, tag, timestamp, created_ms = NO_TIMESTAMP, key, headers = [] } = record;
  const chips = headers.slice(0, MAX_CHIPS).map((header) => chip(`${header.name.replaceAll(":", "\\:")}=`, header));
  if (key !== undefined) chips.unshift(chip("key ", typeof key === "string" ? { text: key } : key));
  const more = headers.length > MAX_CHIPS && muted(`and ${count(headers.length - MAX_CHIPS)} more`);
  const cell = element("div", { class: "value" }, chips.length > 0 && row(...chips, more));
  const actions = addValue(cell, { log, offset, tag }, record);
  const created =
    created_ms !== NO_TIMESTAMP &&
    element("p", { class: "created" }, element("small", {}, "Producer's timestamp"), time(created_ms));
  return element(
    "li",
    { class: "record" },
    element("span", { class: "partition" }, `${log.partition ?? 0}`),
    element("a", { href: logLink(log.name, { offset }) }, `${offset}`),
    element("div", { class: "times" }, timestamp && element("time", { datetime: timestamp }, time(timestamp)), created),
    cell,
    element("div", { class: "actions" }, ...actions),
  );
}

/**
 * @param {string} label
 * @param {import("./api.js").Bytes} bytes
 */
function chip(label, { text, value }) {
  const cut = (/** @type {string} */ all) =>
    visible(all.length > CHIP_CHARACTERS ? `${all.slice(0, CHIP_CHARACTERS)}…` : all);
  const content =
    text !== undefined ? cut(text) : element("i", {}, value ? cut(hex(atob(value).slice(0, CHIP_CHARACTERS))) : "null");
  return element("code", { class: "chip" }, muted(cut(label)), content);
}
