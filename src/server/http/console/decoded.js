// Avro, Protobuf and JSON Schema records, which the server decodes with the schemas in its topic `_schemas`.

import { keyBytes } from "./bytes.js";
import { counted } from "./format.js";

/** @typedef {import("./api.js").LogRecord} LogRecord */

/** The parameters for decoding. The JSON comes as a string, since parsing would round its long numbers. */
export const DECODE = { decode: "text", print_defaults: true, debezium_types: true };

const MAX_TYPES_IN_LINE = 3;
const MAX_SHOWN_BRANCHES = 50;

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

/**
 * The short names of a value's type and of the records in its unions, for its line in a list.
 * @param {LogRecord} record
 */
export function shortTypes({ decoded: { value_type, value_branches = {} } = {} }) {
  const names = [...new Set([value_type ?? [], Object.values(value_branches)].flat())];
  const shown = names.slice(0, MAX_TYPES_IN_LINE).map((name) => name.split(".").at(-1));
  return shown.join(", ") + (names.length > shown.length ? ", …" : "");
}

/**
 * The full name of a type, and those of the records in its unions with their places.
 * @param {string | undefined} type
 * @param {Record<string, string>} [branches]
 */
export function typeText(type, branches = {}) {
  const all = Object.entries(branches).map(([pointer, name]) => `${name} at ${pointer}`);
  return [type ?? [], all.slice(0, MAX_SHOWN_BRANCHES), all.length > MAX_SHOWN_BRANCHES ? "…" : []].flat().join(", ");
}

/** @param {number} nRecords that a search has seen only as bytes */
export const undecodedText = (nRecords) =>
  `${counted(nRecords, "record")} couldn't be decoded, so the search may have missed matches`;
