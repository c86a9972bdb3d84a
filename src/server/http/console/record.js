// A record in a list. It takes one line until it is opened. Only that line is kept in memory, so opening fetches the
// record again.

import { errorView } from "./api.js";
import { shortTypes, shownRecord } from "./decoded.js";
import { detailsView, fetchRecord } from "./details.js";
import { element, muted, problem } from "./dom.js";
import { counted, time, visible } from "./format.js";
import { keyLine } from "./key.js";
import { valueLine } from "./line.js";
import { logLink, placeOf, titleOf } from "./links.js";

/** @typedef {import("./api.js").Partition} Partition */

/**
 * @param {string} name of the log
 * @param {import("./scan.js").Range} gap
 * @param {string} reason
 */
export function missingText(name, { from, end }, reason) {
  const what = end - from === 1n ? `Offset ${from} of ${name} is` : `Offsets ${from} to ${end - 1n} of ${name} are`;
  return `${what} missing: ${reason}`;
}

/** @type {(log: Partition, gap: import("./scan.js").Range, reason: string) => HTMLElement} */
export const gapItem = ({ name }, gap, reason) => element("li", { class: "problem" }, missingText(name, gap, reason));

/**
 * Says why the newest records are missing, if open transactions hold them back.
 * @param {Partition[]} partitions
 */
export function heldBackView(partitions) {
  const held = partitions.filter((each) => each.append_offset > each.next_offset);
  if (!held.length) return false;
  const { name, next_offset: stable } = held[0];
  const others = held.length > 1 ? `, and those of ${counted(held.length - 1, "other partition")}` : "";
  return element(
    "p",
    { class: "held muted", role: "status" },
    `An open transaction holds back the records of ${titleOf(name)} from offset ${stable} on${others}. `,
    element("code", {}, "proglog transactions list"),
    " shows it.",
  );
}

/**
 * @param {Partition} log
 * @param {import("./api.js").LogRecord} record
 */
export function recordItem(log, record) {
  const shown = shownRecord(record);
  const { offset, tag, timestamp, key } = shown;
  const id = `${placeOf(log.name).partition}-${offset}`;
  const types = visible(shortTypes(record));
  const warning = record.decoded?.value_warning ?? record.decoded?.key_warning;
  const mark = warning && element("span", { class: "bad", title: visible(warning) }, "(warning) ");
  const opener = element("button", { class: "opener", "aria-label": `Record ${offset}`, "aria-expanded": "false" });
  const item = element(
    "li",
    { class: "record", "data-id": id },
    opener,
    element("span", { class: "partition" }, `${log.partition ?? 0}`),
    element("a", { href: logLink(log.name, { offset, open: id }) }, `${offset}`),
    element("time", { datetime: timestamp }, timestamp && time(timestamp)),
    element("span", { class: "key" }, key !== undefined && keyLine(key)),
    element("span", { class: "value" }, mark, types !== "" && muted(`${types} `), valueLine(shown)),
  );
  item.addEventListener("click", toggler(item, opener, { log, offset, tag }));
  return item;
}

/**
 * Fetches the record that a link names, or says why it can't.
 * @param {Partition[]} partitions
 * @param {string} id its partition and its offset, as in `0-17`
 */
export async function linkedItem(partitions, id) {
  const [, partition, offset] = id.match(/^(\d+)-(\d+)$/) ?? [];
  const log = partitions.find(({ name }) => placeOf(name).partition === partition);
  if (!log) return element("li", {}, problem("The link names a record of no partition here"));
  return fetchRecord(log, offset).then(
    (record) => recordItem(log, record),
    (error) => element("li", {}, errorView(error, "The link's record can't be shown")),
  );
}

/**
 * The listener that opens and closes a record. It is made apart from the record, which it would otherwise keep alive.
 * @param {HTMLElement} item
 * @param {HTMLElement} opener
 * @param {import("./details.js").Address} address
 */
function toggler(item, opener, address) {
  return async (/** @type {Event} */ { target }) => {
    // A drag across the line selects its text.
    const isSelecting = getSelection()?.type === "Range" && item.contains(getSelection()?.anchorNode ?? null);
    const isOwn = target instanceof Element && target.isConnected && !target.closest("a, .details");
    if (target !== opener && (isSelecting || !isOwn)) return;
    const opened = item.querySelector(".details");
    opener.ariaExpanded = `${!opened}`;
    if (opened) return opened.remove();
    const details = item.appendChild(element("div", { class: "details" }, muted("Loading…")));
    details.replaceChildren(...(await detailsView(address).catch((error) => [errorView(error)])));
  };
}
