// An opened record: all its fields, and what can be done with it.

import { ApiError, errorView, logPath, request } from "./api.js";
import { deleteKey, sendAgain, writableTopics } from "./append.js";
import { isBinary, written, writtenName } from "./bytes.js";
import { DECODE, hiddenKey, schemaText, shownRecord, typeText } from "./decoded.js";
import { button, element, muted, row } from "./dom.js";
import { count, time, visible } from "./format.js";
import { keyView } from "./key.js";
import { valueLine } from "./line.js";
import { chip, chipWithNumber } from "./parts.js";
import { schemaButton } from "./schema_text.js";
import { copyJsonButton, valueButtons, valueView } from "./value.js";

/** @typedef {import("./api.js").LogRecord} LogRecord */
/** @typedef {{log: import("./api.js").Partition, offset: bigint, tag: string}} Address */

const MAX_HEADERS = 50;

/** A longer header is folded. */
const MAX_UNFOLDED_CHARACTERS = 120;

/** Kafka's value for a record without a producer's timestamp. */
const NO_TIMESTAMP = -1;

/** @type {(log: import("./api.js").Partition, offset: bigint | string) => Promise<LogRecord>} */
export const fetchRecord = ({ name, log_id }, offset) =>
  request(`v1/${logPath(name)}/records/${offset}`, { query: { log_id, tags: true, ...DECODE } });

/** @param {Address} address */
export async function detailsView({ log, offset, tag }) {
  const record = await fetchRecord(log, offset);
  if (record.tag !== tag) throw new ApiError(409, { detail: "the log has another record here now", hint: "reload" });
  const { key, decoded } = record;
  const mayProduce = log.permissions.includes("produce");
  const outcome = element("div", { class: "stack" });
  const send = button("Send again", () => sendAgain(log, record, outcome));
  const buttons = row(
    decoded?.value !== undefined && copyJsonButton(decoded.value, outcome),
    ...valueButtons(record, `${log.name}-${offset}`, outcome),
    mayProduce && send,
    mayProduce && key !== undefined && button("Delete key", () => deleteKey(log, key, outcome), "danger"),
  );
  // Finding another topic to send to may take many requests, so the record doesn't wait for it.
  const offerSend = async () => (await writableTopics().next()).done || buttons.append(send);
  if (!mayProduce) offerSend().catch((error) => outcome.replaceChildren(errorView(error)));
  return [fieldsOf(record), buttons, outcome];
}

/**
 * A button that makes way for the stored bytes of a decoded value.
 * @param {LogRecord} record
 */
function bytesButton(record) {
  const control = button("Show bytes", () => control.replaceWith(...valueView(record)));
  return control;
}

/**
 * A long header takes one line until it is opened. Its text then has its line breaks, as a stack trace needs them.
 * @param {import("./api.js").Bytes & {name: string}} header
 */
function headerView(header) {
  const name = `${writtenName(header.name)}=`;
  if (name.length + written(header).length <= MAX_UNFOLDED_CHARACTERS) return chipWithNumber(header, name);
  const summary = element("summary", {}, muted(name.slice(0, MAX_UNFOLDED_CHARACTERS)), valueLine(header));
  const isText = header.text && !isBinary(header) && name.length <= MAX_UNFOLDED_CHARACTERS;
  return element("details", { class: "folded" }, summary, ...(isText ? valueView(header) : [chip(header, name)]));
}

/**
 * @param {import("./api.js").Schema | undefined} schema
 * @param {string | undefined} error
 */
const schemaView = (schema, error) => [visible(schemaText(schema, error) ?? ""), schema && schemaButton(schema)];

/** @param {LogRecord} record */
function fieldsOf(record) {
  const { timestamp, created_ms = NO_TIMESTAMP, key, headers = [], decoded = {} } = shownRecord(record);
  const storedKey = hiddenKey(record);
  const chips = headers.slice(0, MAX_HEADERS).map(headerView);
  const more = headers.length > MAX_HEADERS && muted(`and ${count(headers.length - MAX_HEADERS)} more`);
  /** @type {[title: string, content: import("./dom.js").Child[], style?: string][]} */
  const fields = [
    ["Time", [timestamp && time(timestamp)], "stored"],
    ["Producer's timestamp", [created_ms !== NO_TIMESTAMP && time(created_ms)], "created"],
    ["Value", valueView(shownRecord(record))],
    ["Value's type", [visible(typeText(decoded.value_type, decoded.value_branches))], "schema"],
    ["Warning about the value", [visible(decoded.value_warning ?? "")], "schema"],
    ["Value's schema", schemaView(decoded.value_schema, decoded.value_error), "schema"],
    ["Value's bytes", [decoded.value !== undefined && bytesButton(record)]],
    ["Key", key === undefined ? [] : keyView(key)],
    ["Key's type", [visible(typeText(decoded.key_type, decoded.key_branches))], "schema"],
    ["Warning about the key", [visible(decoded.key_warning ?? "")], "schema"],
    ["Key's schema", schemaView(decoded.key_schema, decoded.key_error), "schema"],
    ["Key's bytes", [storedKey && chipWithNumber(storedKey)]],
    ["Headers", [chips.length > 0 && row(...chips, more)]],
  ];
  const present = fields.filter(([, [first]]) => first);
  return element(
    "dl",
    {},
    ...present.map(([title, content, style]) =>
      element("div", { class: style }, element("dt", {}, title), element("dd", {}, ...content)),
    ),
  );
}
