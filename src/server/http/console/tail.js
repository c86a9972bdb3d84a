// A live tail. A browser can't keep a long poll open for each partition, so the tail polls the ends of all partitions
// with one request, and reads those that have grown.

import { isTransient } from "./api.js";
import { firstBatch, merge } from "./merge.js";
import { max, nUndecodedOf, readPage, Scan } from "./scan.js";

/** @typedef {import("./api.js").Partition} Partition */

/** How many offsets of each partition, and how many records in all, a tail begins with. */
const N_FIRST = 50;
export const LIVE_RECORDS = 200;

export class Tail {
  /**
   * By the name of its log, how far each partition was read, and the tag of the record before.
   * @type {Map<string, {log_id: string, offset: bigint, tag: string | undefined}>}
   */
  #known = new Map();
  #hasBegun = false;
  /** How many records the search couldn't decode since it began. */
  nUndecoded = 0;

  /**
   * @param {import("./api.js").Query | undefined} filter
   * @param {AbortSignal} signal
   */
  constructor(filter, signal) {
    this.filter = filter;
    this.signal = signal;
  }

  /**
   * Returns the newest records since the last call, newest first. A call that fails can be repeated.
   * @param {Partition[]} partitions as they are now
   */
  async next(partitions) {
    const limit = this.#hasBegun ? LIVE_RECORDS : N_FIRST;
    const { filter, signal } = this;
    const options = { filter, signal, isBackward: true, firstBatch: firstBatch(N_FIRST, partitions.length) };
    const scans = partitions.map((partition) => this.#scanOf(partition, options));
    // The offsets of a log that can't be read are unknown.
    const readable = scans.filter((scan) => scan.partition.segments > 0);
    for (const scan of readable) await this.#checkEnd(scan);
    const grown = new Set(readable.filter((scan) => scan.nUnread > 0 || !scan.previous));
    const { entries, failures } = await merge(scans, limit);
    const transient = [...failures.values()].find(isTransient);
    if (transient) throw transient;
    for (const scan of grown) {
      const { name, log_id, next_offset: offset } = scan.partition;
      const tag = entries.find((entry) => entry.scan === scan && entry.end === offset)?.tag;
      this.#known.set(name, { log_id, offset, tag });
    }
    const nSkipped = this.#hasBegun ? scans.reduce((sum, scan) => sum + scan.nLeft, 0n) : 0n;
    this.#hasBegun = true;
    this.nUndecoded += nUndecodedOf(scans);
    return { entries, failures, nSkipped, positions: scans.map((scan) => scan.position) };
  }

  /**
   * @param {Partition} partition
   * @param {import("./scan.js").Options} options
   */
  #scanOf(partition, options) {
    const { name, lowest_offset: lowest, next_offset: end } = partition;
    const known = this.#known.get(name);
    const from = max(lowest, known?.offset ?? (this.#hasBegun ? 0n : end - BigInt(N_FIRST)));
    const scan = new Scan({ ...partition, log_id: known?.log_id ?? partition.log_id }, { from, end }, options);
    scan.previous = known;
    return scan;
  }

  /**
   * A log that seems shorter than before was replaced, unless a node that lags has described it. A read tells which.
   * @param {Scan} scan
   */
  async #checkEnd({ partition, previous }) {
    if (!previous || previous.offset <= partition.next_offset) return;
    const { offset, tag } = previous;
    await readPage(partition, { offset: `${offset}:${offset}`, previous: tag }, this.signal);
  }
}
