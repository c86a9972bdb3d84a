// Asks before a record without a schema is stored in a topic that has one. Such a record stops the topic's consumers.

import { ApiError, DEFAULT_LOG, logPath, request, statusOf, topicPath } from "./api.js";
import { keyBytes, longOf } from "./bytes.js";
import { checkbox, element, show } from "./dom.js";
import { visible } from "./format.js";

/** @typedef {import("./api.js").ListedLog} ListedLog */
/** @typedef {import("./api.js").LogRecord} LogRecord */

export const SCHEMAS_TOPIC = "_schemas";

/** The size of the sample: the partitions, and the newest offsets of each. */
const MAX_PARTITIONS = 4;
const NEWEST_OFFSETS = 16;

const CONSENT = "Store it anyway";

/** The warning in one dialog, and the checkbox that overrides it. */
export class SchemaWarning {
  element = element("div", { class: "stack", hidden: true });
  /** @type {Promise<string | undefined>} */
  #evidence = Promise.resolve(undefined);

  /**
   * Warns if this topic has a schema. Without a topic, it removes the warning.
   * @param {string} topic
   */
  async check(topic) {
    const lookup = (this.#evidence = topic ? evidenceOf(topic) : Promise.resolve(undefined));
    this.element.hidden = true;
    this.element.replaceChildren();
    const evidence = await lookup;
    if (!evidence || lookup !== this.#evidence) return;
    const effect = "The console stores no schema with this record, so the topic's consumers may stop at it.";
    show(this.element, element("p", { class: "bad" }, `${visible(evidence)} ${effect}`), checkbox(CONSENT, {}));
    this.element.hidden = false;
  }

  /** Waits for the check, and throws unless the user has accepted its warning. */
  async requireConsent() {
    if (!(await this.#evidence) || this.element.querySelector(":checked")) return;
    this.element.scrollIntoView({ block: "nearest" });
    throw new ApiError(0, { detail: "nothing was stored", hint: `select "${CONSENT}", and confirm once more` });
  }
}

/**
 * Whether a key or a value names a schema, even an unknown one. Eight bytes that aren't decoded may be a number.
 * @param {LogRecord} record
 */
export function namesSchema({ key, decoded = {}, ...value }) {
  const inValue = decoded.value_schema || (decoded.value_error && longOf(value) === undefined);
  const inKey = decoded.key_schema || (decoded.key_error && longOf(keyBytes(key ?? "")) === undefined);
  return Boolean(inValue || inKey);
}

/** @param {LogRecord} record */
const isDecoded = ({ decoded }) => Boolean(decoded?.value_schema || decoded?.key_schema);

/**
 * A sentence about why the topic may have a schema; `undefined` if nothing that the user may read suggests one.
 * @param {string} topic
 */
async function evidenceOf(topic) {
  const noneIfHidden = (/** @type {unknown} */ error) => {
    if (statusOf(error) === 403 || statusOf(error) === 404) return false;
    throw error;
  };
  try {
    const hasSchemas = (await readableLogs(SCHEMAS_TOPIC)).some((log) => log.lowest_offset < log.next_offset);
    // Any binary data may begin like the id of a schema, so an unknown id counts only on a server with schemas.
    const isEvidence = hasSchemas ? namesSchema : isDecoded;
    if (await hasNewRecord(topic, isEvidence).catch(noneIfHidden)) return `Records of ${topic} have a schema.`;
    if (hasSchemas && (await hasSubject(topic).catch(noneIfHidden))) return `A schema was registered for ${topic}.`;
    return undefined;
  } catch {
    return `Whether ${topic} has a schema couldn't be checked.`;
  }
}

/**
 * Lists a log only if the user may read it, so that the server logs no denial.
 * @param {string} name
 */
export async function readableLogs(name) {
  /** @type {{logs: ListedLog[]}} */
  const { logs } = await request("v1/logs", { query: { contains: name } });
  return logs.filter((log) => log.name === name && log.permissions.includes("consume"));
}

/**
 * Whether one of the newest records meets a condition.
 * @param {string} topic
 * @param {(record: LogRecord) => boolean} condition
 */
async function hasNewRecord(topic, condition) {
  /** @type {ListedLog[]} */
  const logs = topic === DEFAULT_LOG ? await readableLogs(topic) : (await request(`v1/${topicPath(topic)}`)).logs;
  const filled = logs.filter((log) => log.permissions.includes("consume") && log.lowest_offset < log.next_offset);
  const query = { offset: -NEWEST_OFFSETS, decode: "text", skip_corrupt: true };
  /** @type {import("./api.js").Page[]} */
  const pages = await Promise.all(
    filled.slice(0, MAX_PARTITIONS).map((log) => request(`v1/${logPath(log.name)}/records`, { query })),
  );
  return pages.some((page) => page.records.some(condition));
}

/** @param {string} topic */
async function hasSubject(topic) {
  const grep = `"subject":\\s*"(:[^:"]*:)?${topic.replaceAll(".", "\\.")}-(key|value)"`;
  const path = `v1/${logPath(SCHEMAS_TOPIC)}/records`;
  /** @type {import("./api.js").Page} */
  let page = await request(path, { query: { grep, limit: 1 } });
  while (page.more && !page.records.length)
    page = await request(path, { query: { grep, limit: 1, offset: `${page.next_offset}:${page.end_offset}` } });
  return page.records.length > 0;
}
