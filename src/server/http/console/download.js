// Downloads all records of a search as JSON lines, which `proglog append --format json` imports. The lines stay as the
// server wrote them, because parsing would round their numbers.

import { ApiError, DEFAULT_LOG, parse } from "./api.js";
import { DECODE, undecodedText } from "./decoded.js";
import { element, problem, save, success } from "./dom.js";
import { count, counted } from "./format.js";
import { placeOf, titleOf } from "./links.js";
import { drain } from "./merge.js";
import { missingText } from "./record.js";
import { reachedBy, readLines } from "./scan.js";

/** @typedef {import("./api.js").Partition} Partition */
/** @typedef {import("./scan.js").Range} Range */

/** The browser has to hold the whole file in memory. */
const MAX_MIB = 128;
const MAX_SHOWN_GAPS = 3;

const TIME = /^\{"offset":\d+,"timestamp":"([^"]+)"/;

export class Download {
  /** @type {{time: string, partition: number, line: string}[]} */
  #lines = [];
  /**
   * Why the file lacks records that may match.
   * @type {Set<string>}
   */
  #gaps = new Set();
  #nBytes = 0;
  #nUndecoded = 0;
  #isSearch;
  /** @type {import("./api.js").Query} */
  #filter;
  #signal;
  #report;

  /**
   * @param {import("./api.js").Query | undefined} filter
   * @param {import("./input.js").Span | undefined} span
   * @param {AbortSignal} signal
   * @param {(view: HTMLElement) => void} report shows the progress, and then the outcome
   */
  constructor(filter, span, signal, report) {
    // Only the response to a filter says where to continue.
    this.#filter = { ...(filter ?? { grep: "^" }), ...span, ...DECODE, decode: true };
    this.#isSearch = filter !== undefined;
    this.#signal = signal;
    this.#report = report;
  }

  /**
   * Saves the records in the order of `proglog read --topic`: by time, and within a partition by offset.
   * @param {string} name of the topic or the log
   * @param {Partition[]} partitions
   * @param {Range[]} ranges
   */
  async run(name, partitions, ranges) {
    await drain([...partitions.entries()], ([index, partition]) => this.#readPartition(partition, ranges[index]));
    this.#lines.sort((one, other) =>
      one.time === other.time ? one.partition - other.partition : one.time < other.time ? -1 : 1,
    );
    if (this.#isSearch && this.#nUndecoded) this.#gaps.add(`${undecodedText(this.#nUndecoded)}.`);
    const fileName = `${name}${this.#gaps.size ? "-incomplete" : ""}.jsonl`;
    save(fileName, [this.#lines.map(({ line }) => line).join("")]);
    const saved = `${fileName} has ${counted(this.#lines.length, "record")}`;
    const gaps = [...this.#gaps].slice(0, MAX_SHOWN_GAPS);
    if (this.#gaps.size > gaps.length) gaps.push(`And ${count(this.#gaps.size - gaps.length)} more.`);
    this.#report(gaps.length ? problem(`The download is incomplete: ${saved}`, gaps.join(" ")) : success(`${saved}.`));
  }

  /**
   * @param {Partition} log
   * @param {Range} range
   */
  async #readPartition(log, { from, end }) {
    const title = titleOf(log.name);
    if (!log.segments) this.#gaps.add(`The server can't read ${title}.`);
    const place = { log, time: "" };
    while (from < end) {
      if (this.#nBytes >= MAX_MIB << 20) {
        this.#gaps.add(`A download stops at ${MAX_MIB} MiB: narrow the search, or use \`proglog read\`.`);
        return;
      }
      try {
        const text = await readLines(log, { ...this.#filter, offset: `${from}:${end}` }, this.#signal);
        const next = reachedBy(this.#add(place, text), this.#filter, end);
        if (!(next > from)) throw new ApiError(409, { detail: "the log has become shorter" });
        from = next;
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        this.#gaps.add(`Records of ${title} are left out: ${error.message}.`);
        // Retention has removed records meanwhile, but there may be newer ones.
        from = error.lowest && error.lowest > from ? error.lowest : end;
      }
      this.#report(element("p", { class: "muted" }, `Downloading: ${counted(this.#lines.length, "record")}…`));
    }
  }

  /**
   * Keeps the records of a response, and returns its last line, which says where to continue.
   * @param {{log: Partition, time: string}} place has the latest time in the log so far, which keeps the log's order
   * @param {string} text
   */
  #add(place, text) {
    const { name } = place.log;
    const partition = Number(placeOf(name).partition);
    const start = name === DEFAULT_LOG ? "{" : `{"partition":${partition},`;
    const lines = text.trimEnd().split("\n");
    const last = parse(lines.pop() ?? "");
    this.#nUndecoded += last.undecoded ?? 0;
    for (const line of lines) {
      if (line.startsWith('{"missing":')) {
        const { first_offset, end_offset, reason } = parse(line).missing;
        this.#gaps.add(`${missingText(name, { from: first_offset, end: end_offset }, reason)}.`);
        continue;
      }
      const time = line.match(TIME)?.[1] ?? "";
      if (time > place.time) place.time = time;
      this.#lines.push({ time: place.time, partition, line: `${start}${line.slice(1)}\n` });
    }
    this.#nBytes += new Blob([text]).size;
    return last;
  }
}
