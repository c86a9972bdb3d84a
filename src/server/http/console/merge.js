// Merges partitions by time. Only the entries of one page are kept, however many partitions there are, and a partition
// is read only while it could add one.

import { errorView, statusOf } from "./api.js";
import { problem } from "./dom.js";
import { counted } from "./format.js";

/** @typedef {import("./scan.js").Scan} Scan */
/** @typedef {import("./scan.js").Entry} Entry */
/** @typedef {Map<Scan, unknown>} Failures */

/** A browser makes six requests at once to a server, and the view's other parts need some. */
const N_READERS = 4;
const MAX_SHOWN_FAILURES = 3;

/** Errors that may concern one partition alone. */
const LOCAL_STATUSES = [404, 500, 503];

/**
 * How many records to ask each partition for at first: twice its share.
 * @param {number} limit
 * @param {number} nPartitions
 */
export const firstBatch = (limit, nPartitions) => Math.min(Math.ceil((2 * limit) / nPartitions) + 1, limit);

/**
 * Works on a few items at a time, until the queue is empty or one has failed. The work may add to the queue.
 * @template Item
 * @param {Item[]} queue
 * @param {(item: Item) => Promise<unknown>} work
 */
export async function drain(queue, work) {
  let hasFailed = false;
  const reader = async () => {
    for (let item; !hasFailed && (item = queue.shift());) await work(item);
  };
  await Promise.all(Array.from({ length: N_READERS }, reader)).catch((error) => {
    hasFailed = true;
    throw error;
  });
}

/**
 * Whether the other partitions are worth showing after this error in one.
 * @param {unknown} error
 * @param {number} nPartitions
 */
const isLocal = (error, nPartitions) => nPartitions > 1 && LOCAL_STATUSES.includes(statusOf(error) ?? 0);

/**
 * Orders by time, then by partition. Sorting is stable, which keeps the order within a partition.
 * @param {{scan: Scan, time: string}} one
 * @param {{scan: Scan, time: string}} other
 */
function compare(one, other) {
  const byPartition = (one.scan.partition.partition ?? 0) - (other.scan.partition.partition ?? 0);
  const order = one.time === other.time ? byPartition : one.time < other.time ? -1 : 1;
  return one.scan.isBackward ? -order : order;
}

/**
 * Returns the first `limit` entries of all scans. Afterwards each scan is at the position of the next page.
 * @param {Scan[]} scans
 * @param {number} limit
 * @param {(entries: Entry[]) => void} [onProgress]
 */
export async function merge(scans, limit, onProgress) {
  /** @type {Entry[]} */
  const entries = [];
  /** @type {Failures} */
  const failures = new Map();
  const isFull = () => entries.length === limit;
  const mayAdd = (/** @type {Scan} */ scan) =>
    scan.nUnread > 0 && (!isFull() || compare({ scan, time: scan.time }, entries[limit - 1]) < 0);
  const queue = [...scans];
  await drain(queue, async (scan) => {
    if (!mayAdd(scan)) return;
    try {
      const found = await scan.step();
      entries.push(...found);
      const surplus = entries.sort(compare).splice(limit);
      surplus.forEach((entry) => entry.scan.putBack(entry));
      if (!found.length && isFull() && mayAdd(scan)) await scan.lookUpTime();
      queue.push(scan);
    } catch (error) {
      if (!isLocal(error, scans.length)) throw error;
      failures.set(scan, error);
    }
    onProgress?.(entries);
  });
  return { entries, failures };
}

/** @param {Failures} failures */
export function failureViews(failures) {
  const views = [...failures].slice(0, MAX_SHOWN_FAILURES).map(([scan, error]) => {
    return errorView(error, `Records of partition ${scan.partition.partition} are left out`);
  });
  const nMore = failures.size - views.length;
  return nMore ? [...views, problem(`${counted(nMore, "other partition")} can't be read either`)] : views;
}
