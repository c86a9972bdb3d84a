// The records of a topic or of one log: a page of them, a search, or a live tail.

import { ApiError, errorView, isTransient, nRecordsOf, pause, sleep, unitOf } from "./api.js";
import { HEX_PREFIX } from "./bytes.js";
import { undecodedText } from "./decoded.js";
import { button, card, element, empty, problem, show } from "./dom.js";
import { Download } from "./download.js";
import { count, counted } from "./format.js";
import { filterOf, startOf, unusedOptions } from "./input.js";
import { replaceLink } from "./links.js";
import { drain, failureViews, firstBatch, merge } from "./merge.js";
import { heldBackView, linkedItem } from "./record.js";
import { max, min, nUndecodedOf, rangeOf, Scan } from "./scan.js";
import { searchForm } from "./search.js";
import { LIVE_RECORDS, Tail } from "./tail.js";

/** @typedef {import("./api.js").Partition} Partition */
/** @typedef {import("./api.js").Query} Query */
/** @typedef {import("./scan.js").Entry} Entry */
/** @typedef {import("./scan.js").Range} Range */
/**
 * @typedef {object} Source
 * @property {string} name
 * @property {Partition[]} partitions
 * @property {() => Promise<Partition[]>} refresh
 * @property {(query: Query) => string} link
 */

const PAGE_RECORDS = 50;
const PROGRESS_MS = 250;
const LIVE_PAUSE_MS = 500;
const RETRY_MS = 1000;

/** @param {bigint[]} numbers */
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0n);

/** @param {Partition[]} partitions */
const nOffsetsOf = (partitions) => sum(partitions.map(nRecordsOf));

/** @param {number} nRecords */
const undecodedView = (nRecords) =>
  nRecords > 0 && problem(undecodedText(nRecords), "Clear the search and open such a record to see the cause.");

/**
 * The newest record comes first, unless the parameter `offset` names a start. `before` or `after` has an offset for each
 * partition, and names the page that ends or begins there. `open` lists the opened records.
 */
export class RecordsView {
  #list = element("ol", { click: () => this.#noteOpened() });
  /** Stands at the end of the list where newer records would be. */
  #heldBack = element("div");
  #notice = element("div", { class: "parts", hidden: true });
  #status = element("p", { class: "muted", role: "status" }, "Loading…");
  #download = button("Download as JSON lines", () => this.#save());
  #saved = element("div", { class: "saved" });
  #paging = element("div", { class: "row end" });
  /** @type {Query | undefined} */
  #filter;
  /** @type {import("./input.js").Start} */
  #start = { offset: "" };
  #form;
  #source;
  #parameters;
  #signal;
  /** The ids of the records that the link names as open, until they are. */
  #linked;

  /**
   * @param {Source} source
   * @param {import("./links.js").Parameters} parameters
   * @param {AbortSignal} signal
   */
  constructor(source, parameters, signal) {
    this.#source = source;
    this.#parameters = parameters;
    this.#signal = signal;
    this.#linked = [...new Set(parameters.open ? parameters.open.split(".") : [])].slice(0, PAGE_RECORDS);
    const titles = ["", "Partition", "Offset", "Time", "Key", "Value"].map((title) => element("span", {}, title));
    const style = `records${parameters.live ? " live" : ""}${source.partitions.length > 1 ? " partitioned" : ""}`;
    const records = element("div", { class: style }, element("div", { class: "titles" }, ...titles), this.#list);
    const parts = parameters.offset && !parameters.live ? [records, this.#heldBack] : [this.#heldBack, records];
    const bar = element("div", { class: "row status" }, this.#status, this.#download);
    this.#download.hidden = true;
    this.#form = searchForm(source, parameters);
    const unused = unusedOptions(parameters);
    const note = unused && element("p", { class: "unused", role: "note" }, unused);
    this.element = card(this.#form, note, bar, this.#saved, ...parts, this.#notice, this.#paging);
    this.#run().catch((error) => {
      this.#notify(errorView(error));
      show(this.#status, parameters.live ? "Stopped" : "Not complete");
      show(this.#paging, this.#link("Newest", { offset: "" }), this.#link("Oldest", { offset: "start" }));
    });
  }

  async #run() {
    this.#filter = filterOf(this.#parameters);
    await (this.#parameters.live ? this.#tail() : this.#browse());
  }

  /** @param {(HTMLElement | false)[]} notices */
  #notify(...notices) {
    show(this.#notice, ...notices);
    this.#notice.hidden = !this.#notice.hasChildNodes();
  }

  /**
   * Puts a change of the view's state into its address.
   * @param {import("./links.js").Parameters} changes
   */
  #remember(changes) {
    this.#parameters = { ...this.#parameters, ...changes };
    if (!this.#signal.aborted) replaceLink(this.#source.link(this.#parameters));
  }

  #noteOpened() {
    const opened = [...this.#list.querySelectorAll(".record:has(> .details)")];
    const open = opened.map((item) => item.getAttribute("data-id")).join(".");
    if (open !== (this.#parameters.open ?? "")) this.#remember({ open });
  }

  /** New records may have pushed a link's record off its page. It then stands above the others. */
  async #openLinked() {
    const find = (/** @type {string} */ id) => this.#list.querySelector(`[data-id="${CSS.escape(id)}"]`);
    const ids = this.#linked.splice(0);
    const absent = ids.filter((id) => !find(id));
    const items = await Promise.all(absent.map((id) => linkedItem(this.#source.partitions, id)));
    if (items.length) this.#list.prepend(...items, element("li", { class: "held muted" }, "The page as it is now:"));
    const openers = ids.flatMap((id) => find(id)?.querySelector("button") ?? []);
    for (const opener of openers) if (opener.ariaExpanded === "false") opener.click();
    openers[0]?.scrollIntoView({ block: "center" });
  }

  /**
   * The link to another page of the same search.
   * @param {Query} place
   */
  #href(place) {
    return this.#source.link({ ...this.#parameters, live: "", before: "", after: "", open: "", ...place });
  }

  /**
   * @param {string} text
   * @param {Query} place
   */
  #link(text, place) {
    return element("a", { class: "button", href: this.#href(place) }, text);
  }

  /** @param {Partition[]} partitions */
  #chosen(partitions) {
    const { partition } = this.#parameters;
    const chosen = partitions.filter((each) => !partition || `${each.partition}` === partition);
    if (!chosen.length) throw new ApiError(404, { detail: `there is no partition ${partition}` });
    return chosen;
  }

  /**
   * Parses the starting point. A time gets its date and its zone, so that the link means the same anywhere.
   * @param {number} nPartitions
   */
  async #findStart(nPartitions) {
    const { offset = "" } = this.#parameters;
    this.#start = await startOf(offset, nPartitions, this.#signal);
    const { withZone } = this.#start;
    if (!withZone) return;
    this.#remember({ offset: withZone });
    const input = /** @type {HTMLInputElement} */ (this.#form.elements.namedItem("offset"));
    if (input.value === offset) input.value = withZone;
  }

  /**
   * The range that the starting point leaves of each partition.
   * @param {Partition[]} partitions
   * @param {boolean} isFurtherPage such a page doesn't need a first offset, which may have been removed by now
   */
  async #wanted(partitions, isFurtherPage) {
    const { offset } = this.#start;
    const ranges = partitions.map((each) => ({ from: each.lowest_offset, end: each.next_offset }));
    if (!offset || offset === "start" || (isFurtherPage && !offset.includes(":"))) return ranges;
    await drain([...partitions.entries()], async ([index, partition]) => {
      // The summary reports a log that can't be read.
      if (partition.segments) ranges[index] = await rangeOf(partition, offset, this.#signal);
    });
    return ranges;
  }

  /**
   * The range of each partition that is left for this page and those after it, and the bounds of all pages.
   * @param {Partition[]} partitions
   */
  async #ranges(partitions) {
    const { before, after } = this.#parameters;
    const positions = (before ?? after)?.split(".");
    if (positions?.some((position) => !/^\d+$/.test(position)))
      throw new ApiError(400, { detail: "the link is broken" });
    const wanted = await this.#wanted(partitions, Boolean(positions));
    // "Older" leads to the records before an offset, but not out of a span of time.
    const bounds = this.#start.span
      ? wanted
      : wanted.map(({ end }, index) => ({ from: partitions[index].lowest_offset, end }));
    if (!positions) return { ranges: wanted, bounds };
    const ranges = bounds.map(({ from, end }, index) => {
      const position = BigInt(positions[index] ?? 0);
      return before ? { from, end: min(position, end) } : { from: max(position, from), end };
    });
    return { ranges, bounds };
  }

  async #browse() {
    const { offset, before, after } = this.#parameters;
    const partitions = this.#chosen(this.#source.partitions);
    await this.#findStart(partitions.length);
    const { span } = this.#start;
    const { ranges, bounds } = await this.#ranges(partitions);
    const isBackward = Boolean(before || (!after && !offset));
    const batch = firstBatch(PAGE_RECORDS, partitions.length);
    const options = { filter: this.#filter, span, isBackward, firstBatch: batch, signal: this.#signal };
    const scans = partitions.map((partition, index) => new Scan(partition, ranges[index], options));
    const showAll = (/** @type {Entry[]} */ entries) => {
      const items = entries.map((entry) => entry.item);
      this.#place(isBackward === !offset ? items : items.reverse());
    };
    const { entries, failures } = await merge(scans, PAGE_RECORDS, this.#progress(scans, showAll));
    showAll(entries);
    const undecoded = undecodedView(nUndecodedOf(scans));
    this.#notify(...failureViews(failures), undecoded || (!entries.length && empty(this.#nothing(partitions))));
    const hasMore = scans.some((scan) => scan.nLeft > 0 && !failures.has(scan));
    const nShown = entries.filter((entry) => entry.tag).length;
    const found = `${counted(nShown, "record")} found${hasMore ? " so far" : ""}`;
    // The offsets of aborted records hold nothing, which only a page with the whole log can tell.
    const isWhole = !before && !after && !offset && !hasMore && !failures.size && nShown === entries.length;
    const total = counted(max(isWhole ? 0n : nOffsetsOf(partitions), BigInt(nShown)), "record");
    const shown =
      unitOf(partitions[0]) === "record" ? `${count(nShown)} of ${total}` : `${counted(nShown, "record")} shown`;
    show(this.#status, `${this.#filter || span ? found : shown}, ${offset ? "oldest" : "newest"} first`);
    this.#download.hidden = !nShown;
    this.#showPaging(scans, ranges, bounds, hasMore);
    await this.#openLinked();
  }

  /**
   * What an empty page says.
   * @param {Partition[]} partitions
   */
  #nothing(partitions) {
    const { key, key_part } = this.#parameters;
    const digits = key?.match(/^(?:0x)?((?:[0-9a-f]{2} ?){2,})$/i)?.[1];
    const binary = digits ? ` If the key is binary, write it as ${HEX_PREFIX}${digits}.` : "";
    if (key) return `No record matches.${key_part ? "" : " “Contains” finds a part of a key."}${binary}`;
    if (this.#filter) return "No record matches.";
    if (nOffsetsOf(partitions) || heldBackView(partitions)) return "There is no record here.";
    return partitions.some((each) => each.next_offset) ? "No records are left." : "No records yet.";
  }

  /** Downloads the whole search as it is now, whichever page is shown. */
  async #save() {
    const report = (/** @type {HTMLElement} */ view) => show(this.#saved, view);
    this.#download.disabled = true;
    try {
      const partitions = this.#chosen(await this.#source.refresh());
      const ranges = await this.#wanted(partitions, false);
      await new Download(this.#filter, this.#start.span, this.#signal, report).run(
        this.#source.name,
        partitions,
        ranges,
      );
    } catch (error) {
      report(errorView(error, "Nothing was downloaded"));
    }
    this.#download.disabled = false;
  }

  /**
   * Items that are shown already aren't moved, so they keep their selection and how far they are scrolled.
   * @param {HTMLElement[]} items
   */
  #place(items) {
    const kept = new Set(/** @type {Element[]} */ (items));
    [...this.#list.children].forEach((item) => kept.has(item) || item.remove());
    items.forEach((item, index) => item.parentNode || this.#list.insertBefore(item, this.#list.children[index]));
  }

  /**
   * Shows how far a slow page is, and what a search has found so far.
   * @param {Scan[]} scans
   * @param {(entries: Entry[]) => void} showAll
   */
  #progress(scans, showAll) {
    const nUnread = () => sum(scans.map((scan) => scan.nUnread));
    const total = nUnread();
    let shownAt = performance.now();
    return (/** @type {Entry[]} */ entries) => {
      if (!this.#filter || performance.now() - shownAt < PROGRESS_MS) return;
      shownAt = performance.now();
      showAll(entries);
      show(this.#status, `Searching: ${count(total - nUnread())} of ${counted(total, unitOf(scans[0].partition))}…`);
    };
  }

  /**
   * @param {Scan[]} scans
   * @param {Range[]} ranges as they were before the page was read
   * @param {Range[]} bounds of all pages
   * @param {boolean} hasMore in the direction in which it was read
   */
  #showPaging(scans, ranges, bounds, hasMore) {
    const { isBackward } = scans[0];
    const positions = scans.map((scan) => scan.position);
    const starts = isBackward ? positions : ranges.map((range) => range.from);
    const ends = isBackward ? ranges.map((range) => range.end) : positions;
    const hasOlder = isBackward ? hasMore : bounds.some(({ from }, index) => starts[index] > from);
    const hasNewer = isBackward ? bounds.some(({ end }, index) => ends[index] < end) : hasMore;
    show(this.#heldBack, !hasNewer && heldBackView(scans.map((scan) => scan.partition)));
    const links = [
      hasNewer && this.#link("Newest", { offset: "" }),
      hasNewer && this.#link("Newer", { after: ends.join(".") }),
      hasOlder && this.#link("Older", { before: starts.join(".") }),
      hasOlder && this.#link("Oldest", { offset: "start" }),
    ];
    show(this.#paging, ...(this.#parameters.offset ? links.reverse() : links));
  }

  /** New records would push an opened one out of sight, and then out of the list. */
  async #waitWhileOpen() {
    while (!this.#signal.aborted && this.#list.querySelector(".details")) {
      show(this.#status, "Paused until you close the opened records");
      await sleep(LIVE_PAUSE_MS);
    }
  }

  /** Continues through restarts. */
  async #tail() {
    const tail = new Tail(this.#filter, this.#signal);
    while (!this.#signal.aborted) {
      try {
        const began = performance.now();
        const partitions = this.#chosen(await this.#source.refresh());
        const refreshMs = performance.now() - began;
        const { entries, failures, nSkipped, positions } = await tail.next(partitions);
        await this.#waitWhileOpen();
        if (nSkipped) {
          const href = this.#href({ offset: "", before: positions.join(".") });
          const link = element("a", { href }, counted(nSkipped, "offset"));
          this.#list.prepend(element("li", { class: "empty" }, link, " skipped, to keep up"));
        }
        this.#list.prepend(...entries.map((entry) => entry.item));
        [...this.#list.children].slice(LIVE_RECORDS + 1).forEach((item) => item.remove());
        this.#notify(
          ...failureViews(failures),
          undecodedView(tail.nUndecoded),
          !this.#list.hasChildNodes() && empty("Waiting for records…"),
        );
        // A busy log nearly always has an open transaction, which matters only while no records come.
        show(this.#heldBack, !entries.length && heldBackView(partitions));
        show(this.#status, "Live, newest first");
        await this.#openLinked();
        await pause(refreshMs, LIVE_PAUSE_MS);
      } catch (error) {
        if (!isTransient(error)) throw error;
        show(this.#status, element("span", { class: "bad" }, "Reconnecting…"));
        await sleep(RETRY_MS);
      }
    }
  }
}
