// The public HTTP API. Paths are relative, so they work behind a proxy's prefix.

import { problem } from "./dom.js";
import { hex } from "./format.js";

/** @typedef {Record<string, string | number | boolean | null>} Settings */
/**
 * @typedef {{name: string, lowest_offset: bigint, next_offset: bigint, append_offset: bigint, bytes: number,
 *   segments: number, gap_offsets?: number}} Extent
 */
/**
 * @typedef {{settings: Settings, waiting_retention?: Settings, permissions: string[], cursors_denied?: boolean}} Access
 */
/** @typedef {Extent & Access & {log_id: string, partition?: number, removed?: number}} Partition */
/** @typedef {Partition & {problem: string | null}} ListedLog */
/**
 * @typedef {Access & {name: string, partitions: number, records: number | bigint, bytes: number,
 *   problem: string | null}} ListedTopic
 */
/** @typedef {{type: string | null, codec: string | null}} Compression */
/**
 * @typedef {ListedTopic & {logs: ListedLog[], compression?: Compression,
 *   kafka_settings?: Record<string, string>}} Topic
 */
/** @typedef {{name: string, lag: bigint, behind_retention: boolean}} Lag */
/** @typedef {Lag & {state: string, members: number, problem: string | null, topics: Lag[]}} ListedGroup */
/**
 * @typedef {Partition & {damaged: number, first_local_offset?: bigint, saved_bytes?: number,
 *   refusal: {detail: string, hint: string} | null}} Log
 */
/** @typedef {{text?: string, value?: string | null}} Bytes */
/** @typedef {{id: number, type: string, subject: string, version: number}} Schema */
/**
 * @typedef {{key?: string, key_schema?: Schema, key_error?: string, value?: string, value_schema?: Schema,
 *   value_error?: string, key_type?: string, value_type?: string, key_branches?: Record<string, string>,
 *   value_branches?: Record<string, string>, key_warning?: string, value_warning?: string}} Decoded
 */
/**
 * @typedef {Bytes & {offset: bigint, timestamp?: string, created_ms?: number, type?: number, tag: string,
 *   key?: string | Bytes, headers?: (Bytes & {name: string})[], decoded?: Decoded,
 *   match?: [number, number]}} LogRecord
 */
/** @typedef {{first_offset: bigint, end_offset: bigint, reason: string}} Missing */
/**
 * @typedef {{records: LogRecord[], missing?: Missing[], next_offset: bigint, more?: boolean, end_offset?: bigint,
 *   undecoded?: number}} Page
 */
/** @typedef {(page: {may_create?: boolean}) => unknown} OnPage */
/** @typedef {Record<string, string | number | bigint | boolean | Uint8Array | null | undefined>} Query */

export const DEFAULT_LOG = "@default";

const LOGIN = "proglog-login";
const POLL_MS = 2000;
const MAX_POLL_MS = 10_000;

/** A view pauses this many times as long as its refresh took, so that a large one doesn't keep the server busy. */
const PAUSE_FACTOR = 4;

const TIMEOUT_MS = 40_000;

/** A problem document, or status 0 if there was no response. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {{detail: string, hint?: string, code?: string, lowest?: bigint, partitioner?: string}} document
   */
  constructor(status, { detail, hint, code, lowest, partitioner }) {
    super(detail);
    this.status = status;
    this.hint = hint;
    this.code = code;
    this.lowest = lowest;
    this.partitioner = partitioner;
  }
}

/** @param {unknown} error */
export const statusOf = (error) => (error instanceof ApiError ? error.status : undefined);

/**
 * Whether the same request may succeed after a restart or a failover.
 * @param {unknown} error
 */
export const isTransient = (error) => [0, 429, 502, 503, 504].includes(statusOf(error) ?? -1);

/** @param {string} text */
export const sentence = (text) => text.replace(/^[a-z]+\b(?![-~.:])/, (word) => word[0].toUpperCase() + word.slice(1));

/**
 * @param {unknown} error
 * @param {string} [consequence]
 */
export function errorView(error, consequence) {
  if (!(error instanceof ApiError)) return problem(`${error}`);
  // The user has filled in a form, and knows of no JSON.
  const ofField = error.message.match(/^the body is malformed: (.*?)( at line \d+ .*)?$/);
  if (ofField) return problem(sentence(ofField[1]));
  return problem(
    consequence ? `${consequence}: ${error.message}` : sentence(error.message),
    sentence(error.hint ?? ""),
  );
}

export const hasLogin = () => sessionStorage.getItem(LOGIN) !== null;

/**
 * The login lasts as long as the tab, and is never part of a link.
 * @param {string | null} authorization the value of the header
 */
export function setLogin(authorization) {
  if (authorization) sessionStorage.setItem(LOGIN, authorization);
  else sessionStorage.removeItem(LOGIN);
}

/**
 * Leaves out what is empty.
 * @param {Query} query
 */
export function queryText(query) {
  const pairs = Object.entries(query).filter(([, value]) => value || value === 0 || value === 0n);
  const encoded = (/** @type {Query[string]} */ value) =>
    value instanceof Uint8Array ? hex(value, "").replace(/../g, "%$&") : encodeURIComponent(`${value}`);
  return pairs.map(([name, value], index) => `${index ? "&" : "?"}${name}=${encoded(value)}`).join("");
}

/** @param {string} name */
export const logPath = (name) => `logs/${encodeURIComponent(name)}`;

/** @param {string} name */
export const topicPath = (name) => `topics/${encodeURIComponent(name)}`;

/** @param {string} name */
export const groupPath = (name) => `groups/${encodeURIComponent(name)}`;

/**
 * Offsets and lags have 64 bits, which a number would round, so they become bigints.
 * @param {string} json
 */
export function parse(json) {
  /** @type {(name: string, value: unknown, context?: {source: string}) => unknown} */
  const revive = (name, value, context) =>
    typeof value === "number" && /offset$|^(lag|lowest)$/.test(name) ? BigInt(context?.source ?? value) : value;
  return JSON.parse(json, revive);
}

/**
 * Returns the JSON or the text of the response. A 401 also fires the event `unauthenticated`.
 * @param {string} path
 * @param {{method?: string, query?: Query, body?: object, more?: Record<string, string>, signal?: AbortSignal,
 *   isRead?: boolean}} options `more` has further headers, and `isRead` says that the request changes nothing
 * @returns {Promise<any>}
 */
export async function request(
  path,
  { method = "GET", query = {}, body, more, signal, isRead = method === "GET" } = {},
) {
  // With the second header, the server doesn't offer Basic authentication, for which the browser would show a dialog.
  const headers = new Headers({ Accept: "application/json", "X-Requested-With": "fetch", ...more });
  if (hasLogin()) headers.set("Authorization", `${sessionStorage.getItem(LOGIN)}`);
  if (body) headers.set("Content-Type", "application/json");
  const limit = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(signal ? [signal] : [])]);
  let response, content;
  try {
    response = await fetch(path + queryText(query), { method, headers, body: JSON.stringify(body), signal: limit });
    content = await response.text();
    if (/[/+]json/.test(response.headers.get("Content-Type") ?? "")) content = parse(content);
  } catch {
    signal?.throwIfAborted();
    const advice = headers.has("Idempotency-Key")
      ? "confirm again, it isn't stored twice"
      : "look before you repeat it";
    const hint = isRead ? "" : `the change may have been made: ${advice}`;
    throw new ApiError(0, { detail: "the server doesn't respond", hint });
  }
  // A complete body is delivered even after an abort, and its error would replace the next view.
  signal?.throwIfAborted();
  if (response.ok) return content;
  // The schema registry's errors have only a message.
  const other = { detail: content?.message ?? `HTTP status ${response.status}` };
  const error = new ApiError(response.status, content?.detail ? content : other);
  if (error.status === 401) dispatchEvent(new Event("unauthenticated"));
  throw error;
}

/**
 * Yields all items of a list by name, and fetches a page of them at a time.
 * @param {"topics" | "groups"} list
 * @param {Query} query
 * @param {AbortSignal} [signal]
 * @param {OnPage} [onPage]
 */
async function* eachOf(list, query, signal, onPage) {
  let after;
  do {
    const page = await request(`v1/${list}`, { query: { ...query, after }, signal });
    onPage?.(page);
    yield* page[list];
    after = page.next_after;
  } while (after);
}

/** @type {(signal: AbortSignal) => AsyncGenerator<ListedGroup>} */
export const eachGroup = (signal) => eachOf("groups", {}, signal);

/**
 * Yields the groups of a topic, each with its lag there.
 * @param {string} name
 * @param {AbortSignal} signal
 */
export async function* eachGroupOf(name, signal) {
  for await (const group of eachGroup(signal)) {
    const here = group.topics.find((topic) => topic.name === name);
    if (here) yield { ...group, lag: here.lag, behind_retention: here.behind_retention, topics: [here] };
  }
}

/**
 * Yields the topics that have a text in their name. The default log comes first, as if it were one.
 * @param {string} contains
 * @param {AbortSignal} [signal]
 * @param {OnPage} [onPage]
 * @returns {AsyncGenerator<ListedTopic>}
 */
export async function* eachTopic(contains, signal, onPage) {
  if (DEFAULT_LOG.includes(contains.toLowerCase())) {
    /** @type {{logs: ListedLog[]}} */
    const { logs } = await request("v1/logs", { query: { contains: DEFAULT_LOG }, signal });
    yield* logs.map((log) => ({ ...log, partitions: 1, records: nRecordsOf(log) }));
  }
  yield* eachOf("topics", { contains }, signal, onPage);
}

/** @param {Extent} log */
export const nRecordsOf = (log) => log.next_offset - log.lowest_offset - BigInt(log.gap_offsets ?? 0);

/**
 * What the difference of two offsets counts. Compaction removes records, but leaves their offsets.
 * @param {{settings: Settings, removed?: number}} log or topic
 */
export const unitOf = ({ settings, removed }) => (settings.compact || removed ? "offset" : "record");

/** @param {number} ms */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * The pause between two refreshes.
 * @param {number} tookMs
 * @param {number} leastMs
 */
export const pause = (tookMs, leastMs) => sleep(Math.min(Math.max(PAUSE_FACTOR * tookMs, leastMs), MAX_POLL_MS));

/**
 * Refreshes while the tab is visible, until the signal ends the view.
 * @param {AbortSignal} signal
 * @param {() => Promise<unknown>} refresh
 * @param {(error: unknown) => void} fail
 */
export async function poll(signal, refresh, fail) {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const began = performance.now();
    if (isFirst || !document.hidden) await refresh().catch((error) => signal.aborted || fail(error));
    await pause(performance.now() - began, POLL_MS);
  }
}
