// A record's value: its preview in an opened record, and the buttons that copy and download it.

import { ApiError, errorView, sleep } from "./api.js";
import { base64Of, isBinary, rawOf } from "./bytes.js";
import { button, element, save } from "./dom.js";
import { hexBlocks, size, textBlocks } from "./format.js";

/** @typedef {import("./api.js").Bytes} Bytes */

/** What an opened record shows of a long value at first. */
const PREVIEW = /^(?:.{0,2000}\r?\n){0,29}.{0,2000}/;
const BLOCKS_AT_ONCE = 32;
const COPIED_MS = 1500;

/** @param {Bytes} bytes */
const blocksOf = (bytes) => (isBinary(bytes) ? hexBlocks(rawOf(bytes)) : textBlocks(bytes.text ?? ""));

/** @param {Bytes & {key?: unknown}} record or header */
export const absence = ({ key, value }) =>
  element("i", { class: "muted" }, value !== null ? "empty" : key === undefined ? "null" : "null (delete marker)");

/**
 * JSON is indented, and binary data is a hex dump.
 * @param {Bytes & {key?: unknown}} record or header
 */
export function valueView(record) {
  if (!record.text && !record.value) return [absence(record)];
  const [first, second] = blocksOf(record);
  const start = first.match(PREVIEW)?.[0] ?? "";
  const shown = element("pre", { class: isBinary(record) && "hex" }, start);
  if (!second && start.length >= first.replace(/\r$/, "").length) return [shown];
  const more = button(`Show all ${size(rawOf(record).length)}`, () => (more.remove(), showAll(record, shown)));
  return [shown, more];
}

/**
 * @param {Bytes} bytes
 * @param {string} fileName without an extension
 * @param {HTMLElement} outcome shows an error
 */
export function valueButtons(bytes, fileName, outcome) {
  if (!bytes.text && !bytes.value) return [];
  const isText = !isBinary(bytes);
  const copier = button(isText ? "Copy" : "Copy base64", () => {
    const text = isText ? (bytes.text ?? "") : (bytes.value ?? base64Of(rawOf(bytes)));
    copy(text, copier).catch((error) => outcome.replaceChildren(errorView(error)));
  });
  return [copier, button("Download", () => save(`${fileName}.${isText ? "txt" : "bin"}`, [rawOf(bytes)]))];
}

/**
 * @param {string} json
 * @param {HTMLElement} outcome shows an error
 */
export function copyJsonButton(json, outcome) {
  const copier = button("Copy JSON", () =>
    copy(json, copier).catch((error) => outcome.replaceChildren(errorView(error))),
  );
  return copier;
}

/**
 * Adds a few blocks at a time, so that the tab keeps responding. The style sheet lays out only those in sight.
 * @param {Bytes} bytes
 * @param {HTMLElement} whole
 */
async function showAll(bytes, whole) {
  whole.replaceChildren();
  whole.classList.add("whole");
  for (const block of blocksOf(bytes)) {
    if (!whole.isConnected) return;
    whole.append(element("span", {}, block));
    if (whole.childElementCount % BLOCKS_AT_ONCE === 0) await sleep(0);
  }
}

/**
 * @param {string} text
 * @param {HTMLElement} control
 */
async function copy(text, control) {
  if (navigator.clipboard) await navigator.clipboard.writeText(text);
  else copyWithoutTls(text);
  control.classList.add("done");
  await sleep(COPIED_MS);
  control.classList.remove("done");
}

/**
 * Browsers offer `navigator.clipboard` only with TLS or on loopback.
 * @param {string} text
 */
function copyWithoutTls(text) {
  const fill = (/** @type {ClipboardEvent} */ event) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", fill);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", fill);
  if (!isCopied) throw new ApiError(0, { detail: "the browser doesn't allow copying", hint: "download the value" });
}
