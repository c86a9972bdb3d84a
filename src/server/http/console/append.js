// The dialogs that write a record: a new one, one that is sent again, and a delete marker.

import { ApiError, DEFAULT_LOG, eachTopic, errorView, logPath, request, sentence, topicPath } from "./api.js";
import { ask } from "./ask.js";
import { bytesOf, keyBytes } from "./bytes.js";
import { choice, element, field, problem, success, valuesOf } from "./dom.js";
import { headerOf } from "./input.js";
import { logLink, placeOf, titleOf, topicLink } from "./links.js";
import { announce, chip, link } from "./parts.js";
import { namesSchema, SchemaWarning } from "./schemas.js";

/** @typedef {import("./api.js").Partition} Partition */
/** @typedef {import("./api.js").Query} Query */

const PARTITIONERS = [
  ["murmur2", "murmur2, as Java's client"],
  ["crc32", "crc32, as librdkafka"],
  ["fnv1a", "fnv1a, as sarama"],
];

/** Sends the record of one dialog. Sending it once more after a lost response doesn't store it twice. */
class Sender {
  /** Appears once the server has found that a topic's keys fit only another partitioner. */
  partitioner = choice("Partitioner", { name: "partitioner", disabled: true }, PARTITIONERS);
  #select = /** @type {HTMLSelectElement} */ (this.partitioner.lastElementChild);
  #attempt = { content: "", key: "" };

  constructor() {
    this.offer(undefined);
  }

  /** @param {string | undefined} partitioner */
  offer(partitioner) {
    this.partitioner.hidden = this.#select.disabled = !partitioner;
    this.#select.value = partitioner ?? "";
  }

  /**
   * Returns what to tell the user.
   * @param {{name: string, log_id?: string}} log
   * @param {object} record
   */
  async toLog({ name, log_id }, record) {
    const { first_offset, warning } = await this.#post(logPath(name), { log_id }, record);
    return receiptView(name, first_offset, warning);
  }

  /**
   * Returns what to tell the user.
   * @param {string} topic
   * @param {Query} query
   * @param {object} record
   */
  async toTopic(topic, query, record) {
    if (topic === DEFAULT_LOG) return this.toLog({ name: topic }, record);
    try {
      const partitioner = this.#select.value;
      const { partitions, warning } = await this.#post(topicPath(topic), { ...query, partitioner }, record);
      const [{ partition, first_offset }] = partitions;
      return receiptView(partition ? `${topic}~${partition}` : topic, first_offset, warning);
    } catch (error) {
      if (!(error instanceof ApiError && error.code === "partitioner_mismatch")) throw error;
      this.offer(error.partitioner);
      const detail = `nothing was stored: the newest keys of ${topic} were placed by ${error.partitioner}`;
      throw new ApiError(error.status, { detail, hint: "that partitioner is selected now, so confirm once more" });
    }
  }

  /**
   * @param {string} path
   * @param {Query} query
   * @param {object} record
   */
  #post(path, query, record) {
    const content = JSON.stringify([path, query, record]);
    // Browsers offer `randomUUID` only with TLS or on loopback.
    if (content !== this.#attempt.content)
      this.#attempt = { content, key: crypto.getRandomValues(new Uint32Array(4)).join("-") };
    const more = { "Idempotency-Key": this.#attempt.key };
    return request(`v1/${path}/records`, { method: "POST", query, body: { records: [record] }, more });
  }
}

/**
 * @param {string} log
 * @param {bigint} offset
 * @param {string | undefined} warning
 */
function receiptView(log, offset, warning) {
  const receipt = success(`Appended to ${titleOf(log)} at `, link(logLink(log, { offset }), `offset ${offset}`), ".");
  return warning ? [receipt, problem(sentence(warning))] : [receipt];
}

/** @param {import("./api.js").Settings} [settings] which a producer that may not read the log doesn't know */
const recordFields = (settings) => [
  field("Value", { name: "text", rows: "6" }, "textarea"),
  field(settings && !settings.compact ? "Key (optional)" : "Key", { name: "key", placeholder: "text or hex:2a" }),
  field("Headers (optional), one NAME=VALUE a line", { name: "headers", rows: "2" }, "textarea"),
];

/** @param {Record<string, string>} values */
function recordOf({ text, key, headers }) {
  const lines = headers.split("\n").filter((line) => line.trim());
  return { text, key: key ? bytesOf(key) : undefined, headers: lines.map(headerOf) };
}

/** @param {{name: string, log_id?: string, settings?: import("./api.js").Settings}} log */
export function appendToLog(log) {
  const sender = new Sender();
  const warning = new SchemaWarning();
  warning.check(placeOf(log.name).topic);
  ask(
    `Append to ${log.name}`,
    [...recordFields(log.settings), warning.element],
    ["Append", "primary"],
    async (values) => {
      await warning.requireConsent();
      announce(await sender.toLog(log, recordOf(values)));
      return logLink(log.name);
    },
  );
}

/** @param {import("./api.js").Topic} topic */
export function appendToTopic({ name, partitions, settings }) {
  const sender = new Sender();
  const warning = new SchemaWarning();
  warning.check(name);
  const numbers = Array.from({ length: partitions }, (_, number) => [`${number}`, `${number}`]);
  const options = [["", "by the key (without one, any partition)"], ...numbers];
  const content = [
    ...recordFields(settings),
    ...(partitions > 1 ? [choice("Partition", { name: "partition" }, options), sender.partitioner] : []),
    warning.element,
  ];
  ask(`Append to ${name}`, content, ["Append", "primary"], async (values) => {
    await warning.requireConsent();
    announce(await sender.toTopic(name, { partition: values.partition }, recordOf(values)));
    return topicLink(name);
  });
}

/** Yields the names of the topics to which the user may append. */
export async function* writableTopics() {
  for await (const { name, permissions } of eachTopic("")) if (permissions.includes("produce")) yield name;
}

/**
 * Leaves out the record's times, with which the target's retention might remove it at once.
 * @param {Partition} log
 * @param {import("./api.js").LogRecord} record
 * @param {HTMLElement} outcome
 */
export async function sendAgain(log, record, outcome) {
  const { key, headers, text, value, type } = record;
  const options = [];
  try {
    for await (const name of writableTopics()) options.push([name, name]);
  } catch (error) {
    return outcome.replaceChildren(errorView(error));
  }
  const sender = new Sender();
  const warning = new SchemaWarning();
  const check = (/** @type {string} */ topic) => value === null || namesSchema(record) || warning.check(topic);
  const change = () => (sender.offer(undefined), check(valuesOf(form).topic));
  const attributes = { name: "topic", required: true, change };
  const note = "The copy has the same key, headers and value, and the present time. Its key chooses the partition.";
  const content = [
    choice("Topic", attributes, [["", "Choose one"], ...options], placeOf(log.name).topic),
    sender.partitioner,
    element("p", { class: "muted" }, note),
    warning.element,
  ];
  /** @type {{form: HTMLFormElement}} */
  const { form } = ask("Send the record again", content, ["Send", "primary"], async ({ topic }) => {
    await warning.requireConsent();
    const copy = { key, headers, text, value, type };
    outcome.replaceChildren(...(await sender.toTopic(topic, { partition: "key", timestamp: "now" }, copy)));
  });
  check(valuesOf(form).topic);
}

/**
 * The marker goes to the record's own partition, which needn't be the one that a partitioner would choose.
 * @param {Partition} log
 * @param {string | import("./api.js").Bytes} key
 * @param {HTMLElement} outcome
 */
export function deleteKey(log, key, outcome) {
  const sender = new Sender();
  const effect = log.settings.compact
    ? "Compaction will then remove the key's older records from there, for good."
    : "Consumers will see the marker. The topic isn't compacted, so the key's older records stay.";
  const where = titleOf(log.name);
  const content = [
    element("p", {}, chip(keyBytes(key))),
    element("p", {}, `This appends a delete marker, which is the key with a null value, to ${where}. ${effect}`),
  ];
  ask("Delete a key", content, ["Delete", "danger"], async () => {
    outcome.replaceChildren(...(await sender.toLog(log, { key, value: null })));
  });
}
