// Shows records: text, JSON indented, and other bytes as hex.

import { sleep } from "./api.js";
import { button, element, muted, row } from "./dom.js";
import { count, hex, hexBlocks, size, textBlocks, time, visible } from "./format.js";
import { logLink } from "./links.js";

/** @typedef {import("./api.js").Bytes} Bytes */

/** What is shown of a long value at first. */
const PREVIEW = /^(?:.{0,400}\n){0,11}.{0,400}/;
const BLOCKS_AT_ONCE = 32;
const CHIP_CHARACTERS = 200;
const MAX_CHIPS = 50;

/**
 * The records and gaps of a page, in order.
 * @param {string} log
 * @param {import("./api.js").Page} page
 */
export function pageItems(log, { records, missing = [] }) {
  const items = [
    ...records.map((record) => ({ offset: record.offset, item: recordItem(log, record) })),
    ...missing.map((gap) => ({ offset: gap.first_offset, item: gapItem(gap) })),
  ];
  return items.sort((one, other) => Number(one.offset - other.offset)).map(({ item }) => item);
}

/** @param {import("./api.js").Missing} gap */
function gapItem({ first_offset: first, end_offset: end, reason }) {
  const what = end - first === 1n ? `Offset ${first} is` : `Offsets ${first} to ${end - 1n} are`;
  return element("li", { class: "problem" }, `${what} missing: ${reason}`);
}

/**
 * @param {string} log
 * @param {import("./api.js").LogRecord} record
 */
function recordItem(log, record) {
  const { offset, timestamp, key, headers = [] } = record;
  const chips = headers.slice(0, MAX_CHIPS).map((header) => chip(`${header.name.replaceAll(":", "\\:")}=`, header));
  if (key !== undefined) chips.unshift(chip("key ", typeof key === "string" ? { text: key } : key));
  const more = headers.length > MAX_CHIPS && muted(`and ${count(headers.length - MAX_CHIPS)} more`);
  return element(
    "li",
    { class: "record" },
    element("a", { href: logLink(log, { offset }) }, `${offset}`),
    element("time", { class: "muted", datetime: timestamp }, timestamp && time(timestamp)),
    element("div", {}, chips.length > 0 && row(...chips, more), ...valueView(record)),
  );
}

/**
 * @param {string} label
 * @param {Bytes} bytes
 */
function chip(label, { text, value }) {
  const cut = (/** @type {string} */ all) =>
    visible(all.length > CHIP_CHARACTERS ? `${all.slice(0, CHIP_CHARACTERS)}…` : all);
  const content =
    text !== undefined ? cut(text) : element("i", {}, value ? cut(hex(atob(value).slice(0, CHIP_CHARACTERS))) : "null");
  return element("code", { class: "chip" }, muted(cut(label)), content);
}

/** @param {Bytes} bytes */
const blocksOf = ({ text, value }) => (text ? textBlocks(text) : hexBlocks(atob(value ?? "")));

/** @param {Bytes} bytes */
function valueView({ text, value }) {
  if (!text && !value) return [element("i", { class: "muted" }, value === null ? "null" : "empty")];
  const [first, second] = blocksOf({ text, value });
  const start = first.match(PREVIEW)?.[0] ?? "";
  const shown = element("pre", { class: !text && "hex" }, start);
  if (!second && start.length >= first.replace(/\r$/, "").length) return [shown];
  const more = button(`Show all ${size(text ? new Blob([text]).size : atob(value ?? "").length)}`, () => {
    more.remove();
    showAll(shown, { text, value });
  });
  return [shown, more];
}

/**
 * Adds a few blocks at a time, so that the tab keeps responding. The style sheet lays out only those in sight.
 * @param {HTMLElement} shown
 * @param {Bytes} bytes
 */
async function showAll(shown, bytes) {
  shown.replaceChildren();
  shown.classList.add("whole");
  for (const block of blocksOf(bytes)) {
    if (!shown.isConnected) return;
    shown.append(element("span", {}, block));
    if (shown.childElementCount % BLOCKS_AT_ONCE === 0) await sleep(0);
  }
}
