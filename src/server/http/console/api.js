// The public HTTP API. Paths are relative, so they work behind a proxy's prefix.

import { problem } from "./dom.js";

/** @typedef {Record<string, string | number | null>} Settings */
/** @typedef {{name: string, lowest_offset: bigint, next_offset: bigint, bytes: number, segments: number}} Extent */
/** @typedef {Extent & {problem: string | null}} ListedLog */
/**
 * @typedef {Extent & {log_id: string, settings: Settings, damaged: number, permissions: string[],
 *   refusal: {detail: string, hint: string} | null}} Log
 */
/** @typedef {{text?: string, value?: string | null}} Bytes */
/**
 * @typedef {Bytes & {offset: bigint, timestamp?: string, tag: string, key?: string | Bytes,
 *   headers?: (Bytes & {name: string})[]}} LogRecord
 */
/** @typedef {{first_offset: bigint, end_offset: bigint, reason: string}} Missing */
/**
 * @typedef {{records: LogRecord[], missing?: Missing[], next_offset: bigint, more?: boolean, end_offset?: bigint}} Page
 */
/** @typedef {Record<string, string | number | bigint | boolean | null | undefined>} Query */

const TOKEN = "proglog-token";
const POLL_MS = 2000;

/** Longer than a long poll. */
const TIMEOUT_MS = 40_000;

/** A problem document, or status 0 if there was no response. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {{detail: string, hint?: string, code?: string}} document
   */
  constructor(status, { detail, hint, code }) {
    super(detail);
    this.status = status;
    this.hint = hint;
    this.code = code;
  }
}

/** @param {unknown} error */
export const statusOf = (error) => (error instanceof ApiError ? error.status : undefined);

/** @param {unknown} error */
export function errorView(error) {
  const sentence = (/** @type {string} */ text) => text.replace(/^[a-z]/, (letter) => letter.toUpperCase());
  // The user has filled in a form, and knows of no JSON.
  const ofField = error instanceof ApiError && error.message.match(/^the body is malformed: (.*?)( at line \d+ .*)?$/);
  if (ofField) return problem(sentence(ofField[1]));
  return error instanceof ApiError ? problem(sentence(error.message), sentence(error.hint ?? "")) : problem(`${error}`);
}

export const hasToken = () => sessionStorage.getItem(TOKEN) !== null;

/**
 * The token lasts as long as the tab, and is never part of a link.
 * @param {string | null} token
 */
export function setToken(token) {
  if (token) sessionStorage.setItem(TOKEN, token);
  else sessionStorage.removeItem(TOKEN);
}

/**
 * Leaves out what is empty.
 * @param {Query} query
 */
export function queryText(query) {
  const pairs = Object.entries(query).filter(([, value]) => value || value === 0 || value === 0n);
  return pairs.map(([name, value], index) => `${index ? "&" : "?"}${name}=${encodeURIComponent(`${value}`)}`).join("");
}

/** @param {string} name */
export const logPath = (name) => `logs/${encodeURIComponent(name)}`;

/**
 * Offsets and lags have 64 bits, which a number would round, so they become bigints.
 * @param {string} json
 */
function parse(json) {
  /** @type {(name: string, value: unknown, context?: {source: string}) => unknown} */
  const revive = (name, value, context) =>
    typeof value === "number" && /offset$|^lag$/.test(name) ? BigInt(context?.source ?? value) : value;
  return JSON.parse(json, revive);
}

/**
 * Returns the JSON or the text of the response. A 401 also fires the event `unauthenticated`.
 * @param {string} path
 * @param {{method?: string, query?: Query, body?: object, signal?: AbortSignal}} options
 * @returns {Promise<any>}
 */
export async function request(path, { method = "GET", query = {}, body, signal } = {}) {
  const headers = new Headers({ Accept: "application/json" });
  if (hasToken()) headers.set("Authorization", `Bearer ${sessionStorage.getItem(TOKEN)}`);
  if (body) headers.set("Content-Type", "application/json");
  const limit = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(signal ? [signal] : [])]);
  let response, content;
  try {
    response = await fetch(path + queryText(query), { method, headers, body: JSON.stringify(body), signal: limit });
    content = await response.text();
    if (response.headers.get("Content-Type")?.includes("json")) content = parse(content);
  } catch {
    signal?.throwIfAborted();
    const hint = method === "GET" ? "" : "the change may have been made: look before you repeat it";
    throw new ApiError(0, { detail: "the server doesn't respond", hint });
  }
  if (response.ok) return content;
  const error = new ApiError(response.status, content?.detail ? content : { detail: `HTTP status ${response.status}` });
  if (error.status === 401) dispatchEvent(new Event("unauthenticated"));
  throw error;
}

/** @param {number} ms */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Refreshes while the tab is visible, until the signal ends the view.
 * @param {AbortSignal} signal
 * @param {() => Promise<unknown>} refresh
 * @param {(error: unknown) => void} fail
 */
export async function poll(signal, refresh, fail) {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    if (isFirst || !document.hidden) await refresh().catch((error) => signal.aborted || fail(error));
    await sleep(POLL_MS);
  }
}
