// Reads a range of one partition in steps, in either direction. The API reads only forward, so a scan of the newest
// records first reads one window of offsets after the other, from the end.

import { ApiError, logPath, request, sleep, statusOf } from "./api.js";
import { DECODE } from "./decoded.js";
import { gapItem, recordItem } from "./record.js";

/** @typedef {import("./api.js").Partition} Partition */
/** @typedef {import("./api.js").Query} Query */
/** @typedef {{from: bigint, end: bigint}} Range */
/**
 * A record or a gap. Only the element that shows it is kept, so a large value takes no more memory than its preview.
 * @typedef {Range & {scan: Scan, time: string, tag?: string, item: HTMLElement}} Entry
 */
/**
 * @typedef {{filter: Query | undefined, span?: import("./input.js").Span, isBackward: boolean, firstBatch: number,
 *   signal: AbortSignal}} Options
 */

const MAX_BATCH = 50;
const FIRST_SEARCH_WINDOW = 512;
const WINDOW_GROWTH = 8;

/** Keeps a step short, so that the partitions take turns. */
const MAX_WINDOW = 1 << 20;

/** Sorts after every time. */
const LATEST = "~";
const BUSY_RETRY_MS = 500;

/** @type {(one: bigint, other: bigint) => bigint} */
export const min = (one, other) => (one < other ? one : other);

/** @type {(one: bigint, other: bigint) => bigint} */
export const max = (one, other) => (one > other ? one : other);

/**
 * @param {Partition} partition
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<import("./api.js").Page>}
 */
export const readPage = (partition, query, signal) => read(partition, { tags: true, ...query }, { signal });

/**
 * The records as the server has written them, one a line.
 * @param {Partition} partition
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
export const readLines = (partition, query, signal) =>
  read(partition, query, { more: { Accept: "application/x-ndjson" }, signal });

/**
 * @param {Partition} partition
 * @param {Query} query
 * @param {{more?: Record<string, string>, signal: AbortSignal}} options
 */
async function read({ name, log_id }, query, options) {
  query = { log_id, skip_corrupt: true, max_bytes: 4 << 20, ...query };
  for (;;) {
    try {
      return await request(`v1/${logPath(name)}/records`, { query, ...options });
    } catch (error) {
      // The server's budget for large patterns may hold fewer than the partitions that are searched at once.
      if (!(error instanceof ApiError && error.code === "busy")) throw error;
      await sleep(BUSY_RETRY_MS);
    }
  }
}

/**
 * Lets the server resolve an offset, a time or a range of them.
 * @param {Partition} partition
 * @param {string} offset
 * @param {AbortSignal} signal
 * @returns {Promise<Range>}
 */
export async function rangeOf(partition, offset, signal) {
  // Only the response to a filter says where its range ends.
  const page = await readPage(partition, { offset, limit: 1, grep: "^" }, signal);
  const first = page.records[0]?.offset ?? page.next_offset;
  const from = min(first, page.missing?.[0].first_offset ?? first);
  return { from, end: page.end_offset ?? page.next_offset };
}

/**
 * Where a read continues. The server ends a search early if it knows that no later record is before `until`.
 * @param {{next_offset: bigint, more?: boolean}} page
 * @param {Query} query
 * @param {bigint} end of the range that was asked for
 */
export const reachedBy = ({ next_offset, more }, { until }, end) => (until && !more ? end : next_offset);

/** @param {Scan[]} scans */
export const nUndecodedOf = (scans) => scans.reduce((sum, scan) => sum + scan.nUndecoded, 0);

export class Scan {
  /**
   * The tag that the record at `offset - 1` has to have. A restored log has another.
   * @type {{offset: bigint, tag: string | undefined} | undefined}
   */
  previous;
  /** How many of the records that were searched so far couldn't be decoded. */
  nUndecoded = 0;
  /** @type {bigint | undefined} */
  #resumeAt;
  #options;
  #batch;
  #window;

  /**
   * @param {Partition} partition
   * @param {Range} range
   * @param {Options} options
   */
  constructor(partition, { from, end }, options) {
    this.partition = partition;
    this.from = from;
    this.end = end;
    this.isBackward = options.isBackward;
    /** No unread record comes before this time, in the scan's direction. */
    this.time = this.isBackward ? LATEST : "";
    this.#options = options;
    this.#batch = options.firstBatch;
    this.#window = options.filter ? FIRST_SEARCH_WINDOW : this.#batch;
  }

  get nUnread() {
    return max(this.end - this.from, 0n);
  }

  /** Where the next page continues. */
  get position() {
    return this.#resumeAt ?? (this.isBackward ? this.end : this.from);
  }

  /** The number of offsets that are left for further pages. */
  get nLeft() {
    return max(this.isBackward ? this.position - this.from : this.end - this.position, 0n);
  }

  /**
   * Leaves an entry to the next page.
   * @param {Entry} entry
   */
  putBack({ from, end }) {
    this.#resumeAt = this.isBackward ? max(this.position, end) : min(this.position, from);
  }

  /** Returns the next entries in the scan's direction; none if it has only come closer to them. */
  async step() {
    try {
      const entries = await (this.isBackward ? this.#backward() : this.#forward());
      entries.forEach((entry) => (entry.time = this.#reach(entry.time)));
      return entries;
    } catch (error) {
      this.#skipRemoved(error);
      return [];
    }
  }

  /** Looks up the time that a search has reached, which it doesn't learn without a match. */
  async lookUpTime() {
    const offset = this.isBackward ? this.end - 1n : this.from;
    await readPage(this.partition, { offset: `${offset}:${offset + 1n}` }, this.#options.signal).then(
      (page) => this.#reach(`${page.records[0]?.timestamp ?? ""}`),
      (error) => this.#skipRemoved(error),
    );
  }

  /**
   * Retention may remove records during the scan. Any other error is thrown.
   * @param {unknown} error
   */
  #skipRemoved(error) {
    const lowest = error instanceof ApiError && statusOf(error) === 410 && error.lowest;
    if (!lowest || lowest <= this.from) throw error;
    this.from = lowest;
  }

  /**
   * A gap, or a record without a time, gets the time of the entry before it, so that a merge keeps the log's order.
   * @param {string} time
   */
  #reach(time) {
    if (time && (this.isBackward ? time < this.time : time > this.time)) this.time = time;
    return this.time;
  }

  async #forward() {
    const end = min(this.end, this.from + BigInt(MAX_WINDOW));
    const { entries, next, nUndecoded } = await this.#read({ from: this.from, end }, this.#batch);
    this.from = next;
    this.nUndecoded += nUndecoded;
    this.#batch = Math.min(2 * this.#batch, MAX_BATCH);
    return entries;
  }

  async #backward() {
    const from = max(this.from, this.end - BigInt(this.#window));
    const width = Number(this.end - from);
    const { entries, next, nUndecoded } = await this.#read({ from, end: this.end }, 2 * this.#batch);
    if (next < this.end) {
      // The window's newest matches weren't reached, and there may be millions before them.
      this.#window = Math.ceil(Math.min(Number(next - from), width / 2));
      return [];
    }
    this.end = from;
    this.nUndecoded += nUndecoded;
    this.#batch = Math.min(2 * this.#batch, MAX_BATCH);
    this.#window = Math.ceil(Math.min(width * Math.min(this.#batch / entries.length, WINDOW_GROWTH), MAX_WINDOW));
    return entries.reverse();
  }

  /**
   * Reads up to `limit` entries. A response is limited in bytes and in time, so this may take several.
   * @param {Range} range
   * @param {number} limit
   */
  async #read({ from, end }, limit) {
    const { filter, span, signal } = this.#options;
    // The server finds the match, since a browser's regular expressions have another syntax, and can take hours.
    const search = { ...filter, ...span, ...DECODE, locate_match: Boolean(filter?.grep && !filter.invert_match) };
    /** @type {Entry[]} */
    const entries = [];
    let next = from;
    let nUndecoded = 0;
    while (next < end && entries.length < limit) {
      const previous = next === this.previous?.offset && this.previous.tag;
      const query = { ...search, offset: `${next}:${end}`, limit: limit - entries.length, previous };
      const page = await readPage(this.partition, query, signal);
      const reached = reachedBy(page, query, end);
      if (reached <= next) throw new ApiError(409, { detail: "the log has become shorter", hint: "reload" });
      entries.push(...this.#entriesOf(page, { from: next, end }));
      nUndecoded += page.undecoded ?? 0;
      next = min(reached, end);
    }
    return { entries, next, nUndecoded };
  }

  /**
   * @param {import("./api.js").Page} page
   * @param {Range} range
   * @returns {Entry[]}
   */
  #entriesOf({ records, missing = [] }, range) {
    const found = records.map((record) => {
      const { offset, timestamp = "", tag } = record;
      const item = recordItem(this.partition, record);
      return { scan: this, from: offset, end: offset + 1n, time: `${timestamp}`, tag, item };
    });
    const gaps = missing.map(({ first_offset, end_offset, reason }) => {
      const gap = { from: max(first_offset, range.from), end: min(end_offset, range.end) };
      return { scan: this, ...gap, time: "", item: gapItem(this.partition, gap, reason) };
    });
    return [...found, ...gaps].sort((one, other) => Number(one.from - other.from));
  }
}
