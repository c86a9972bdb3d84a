// Avro, Protobuf and JSON Schema records, which the server decodes with the schemas in its topic `_schemas`.

import { keyBytes } from "./bytes.js";

/** @typedef {import("./api.js").LogRecord} LogRecord */

/** The parameter `decode`. The JSON comes as a string, since parsing would round its long numbers. */
export const DECODE = "text";

/**
 * A record with JSON in place of all that was decoded. It is only for showing: what is sent or saved are stored bytes.
 * @param {LogRecord} record
 * @returns {LogRecord}
 */
export function shownRecord(record) {
  const { key = record.key, value } = record.decoded ?? {};
  return value === undefined ? { ...record, key } : { ...record, key, text: value, value: undefined };
}

/**
 * The stored bytes of a key, if JSON is shown in their place.
 * @param {LogRecord} record
 */
export const hiddenKey = ({ key, decoded }) => key !== undefined && decoded?.key !== undefined && keyBytes(key);

/** @type {Record<string, string>} */
const TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

/**
 * Names the schema of a key or a value, or says why it wasn't decoded.
 * @param {import("./api.js").Schema | undefined} schema
 * @param {string | undefined} error
 */
export function schemaText(schema, error) {
  if (!schema) return error && `Not decoded: ${error}`;
  return `${schema.subject}, version ${schema.version} (${TYPES[schema.type]}, id ${schema.id})`;
}
