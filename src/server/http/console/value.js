// A record's value: its preview, and the buttons that show, copy and download all of it. Only the preview is kept in
// memory, so the buttons fetch the record again.

import { ApiError, errorView, logPath, request, sleep } from "./api.js";
import { button, element } from "./dom.js";
import { hexBlocks, size, textBlocks } from "./format.js";

/** @typedef {import("./api.js").Bytes} Bytes */
/** @typedef {{log: import("./api.js").Partition, offset: bigint, tag: string}} Address */

/** What is shown of a long value at first. */
const PREVIEW = /^(?:.{0,400}\n){0,11}.{0,400}/;
const BLOCKS_AT_ONCE = 32;
const COPIED_MS = 1500;

/** A browser reads a download's address some time after the click. */
const DOWNLOAD_MS = 60_000;

/** @param {Bytes} bytes */
const blocksOf = ({ text, value }) => (text ? textBlocks(text) : hexBlocks(atob(value ?? "")));

/** @param {Bytes} bytes */
const blobOf = ({ text, value }) =>
  new Blob([text ?? Uint8Array.from(atob(value ?? ""), (byte) => byte.charCodeAt(0))]);

/**
 * Adds the preview to `cell`, and returns the buttons.
 * @param {HTMLElement} cell
 * @param {Address} address
 * @param {Bytes} bytes
 */
export function addValue(cell, address, { text, value }) {
  if (!text && !value) {
    cell.append(element("i", { class: "muted" }, value === null ? "null" : "empty"));
    return [];
  }
  const [first, second] = blocksOf({ text, value });
  const start = first.match(PREVIEW)?.[0] ?? "";
  const shown = element("pre", { class: !text && "hex" }, start);
  cell.append(shown);
  if (second || start.length < first.replace(/\r$/, "").length) {
    const nBytes = text ? new Blob([text]).size : atob(value ?? "").length;
    cell.append(action(`Show all ${size(nBytes)}`, showAll, cell, address));
  }
  return [action(text ? "Copy" : "Copy base64", copy, cell, address), action("Download", download, cell, address)];
}

/**
 * A button that fetches the value. It is made apart from the record, which its listener would otherwise keep alive.
 * @param {string} label
 * @param {(bytes: Promise<Bytes>, control: HTMLElement, address: Address) => Promise<void>} act
 * @param {HTMLElement} cell shows an error
 * @param {Address} address
 */
function action(label, act, cell, address) {
  const control = button(label, async () => {
    cell.querySelector(".problem")?.remove();
    await act(fetchValue(address), control, address).catch((error) => cell.append(errorView(error)));
  });
  return control;
}

/**
 * @param {Address} address
 * @returns {Promise<Bytes>}
 */
async function fetchValue({ log: { name, log_id }, offset, tag }) {
  const record = await request(`v1/${logPath(name)}/records/${offset}`, { query: { log_id, tags: true } });
  if (record.tag !== tag) throw new ApiError(409, { detail: "the log has another record here now", hint: "reload" });
  return record;
}

/**
 * Adds a few blocks at a time, so that the tab keeps responding. The style sheet lays out only those in sight.
 * @param {Promise<Bytes>} bytes
 * @param {HTMLElement} control
 */
async function showAll(bytes, control) {
  const blocks = blocksOf(await bytes);
  const whole = control.previousElementSibling;
  if (!whole) return;
  control.remove();
  whole.replaceChildren();
  whole.classList.add("whole");
  for (const block of blocks) {
    if (!whole.isConnected) return;
    whole.append(element("span", {}, block));
    if (whole.childElementCount % BLOCKS_AT_ONCE === 0) await sleep(0);
  }
}

/**
 * Copies the value as it is stored.
 * @param {Promise<Bytes>} bytes
 * @param {HTMLElement} control
 */
async function copy(bytes, control) {
  const text = bytes.then(({ text, value }) => text ?? value ?? "");
  if (navigator.clipboard) {
    // Safari allows this only during the click, so it gets a promise.
    const blob = text.then((text) => new Blob([text], { type: "text/plain" }));
    await Promise.all([text, navigator.clipboard.write([new ClipboardItem({ "text/plain": blob })])]);
  } else copyWithoutTls(await text);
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

/**
 * @param {Promise<Bytes>} fetched
 * @param {HTMLElement} _control
 * @param {Address} address
 */
async function download(fetched, _control, { log, offset }) {
  const bytes = await fetched;
  const href = URL.createObjectURL(blobOf(bytes));
  element("a", { href, download: `${log.name}-${offset}.${bytes.text ? "txt" : "bin"}` }).click();
  setTimeout(URL.revokeObjectURL, DOWNLOAD_MS, href);
}
