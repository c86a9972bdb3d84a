// The notation of keys and headers, both for showing and for typing them. No two of them are written alike, so that one
// which is copied into a search finds its own records and no others.

import { escaped, hex } from "./format.js";

/** @typedef {import("./api.js").Bytes} Bytes */

export const HEX_PREFIX = "hex:";

/** Binary data, maybe with the number that is shown after it. */
const HEX = /^\s*hex:((?:\s*[0-9a-f]{2})+)\s*(?:=\s*-?\d+\s*)?$/i;

/** Control characters that text doesn't have. Tabs, line ends and the escape of terminal colors aren't among them. */
const BINARY = /[\0-\x08\v\f\x0e-\x1a\x1c-\x1f]/; // eslint-disable-line no-control-regex

/** Characters that can't be seen, or don't survive a copy into a field. */
const UNSEEN = /[\p{Cc}\p{Bidi_Control}]|[^\S ]/gu;

/**
 * The API sends all that is UTF-8 as text, even the bytes of a small number.
 * @param {Bytes} bytes
 */
export const isBinary = ({ text, value }) => (text === undefined ? Boolean(value) : BINARY.test(text));

/** @param {Bytes} bytes */
export const rawOf = ({ text, value }) =>
  text === undefined
    ? Uint8Array.from(atob(value ?? ""), (byte) => byte.charCodeAt(0))
    : new TextEncoder().encode(text);

/** @param {Uint8Array} raw */
export const base64Of = (raw) => btoa(Array.from(raw, (byte) => String.fromCharCode(byte)).join(""));

/** @param {string | Bytes} key as a record has it */
export const keyBytes = (key) => (typeof key === "string" ? { text: key } : key);

/**
 * Binary data is written as `hex:002a`. Text stays as it is, unless it would be misread: then it is a JSON string.
 * @param {Bytes} bytes
 */
export function written(bytes) {
  if (isBinary(bytes)) return HEX_PREFIX + hex(rawOf(bytes), "");
  const { text = "" } = bytes;
  return needsQuotes(text) ? JSON.stringify(text).replace(UNSEEN, escaped) : text;
}

/**
 * The reverse of `written`.
 * @param {string} typed
 * @returns {Bytes}
 */
export function bytesOf(typed) {
  const pairs = typed.match(HEX)?.[1].match(/\S\S/g);
  if (!pairs) return { text: unquoted(typed) ?? typed };
  return { value: base64Of(Uint8Array.from(pairs, (pair) => parseInt(pair, 16))) };
}

/** @type {(text: string) => boolean} */
const needsQuotes = (text) =>
  /^$|^ | $/.test(text) || text.search(UNSEEN) >= 0 || HEX.test(text) || unquoted(text) !== undefined;

/**
 * The text in a JSON string, if that text needs the quotes. Other quotes are part of a key, as in the key `"a"` that a
 * JSON serializer writes.
 * @param {string} typed
 * @returns {string | undefined}
 */
function unquoted(typed) {
  try {
    const text = typed.startsWith('"') && JSON.parse(typed);
    return text !== false && needsQuotes(text) ? text : undefined;
  } catch {
    return undefined;
  }
}

/**
 * A header's name, with a backslash before each separator in it.
 * @param {string} name
 */
export const writtenName = (name) =>
  name
    .replace(/[:=\\]/g, "\\$&")
    .replace(UNSEEN, escaped)
    .replace(/^ /, escaped);

/**
 * The reverse of `writtenName`.
 * @param {string} typed
 */
export const nameOf = (typed) =>
  typed.replace(/\\(?:([:=\\])|u([0-9a-f]{4}))/g, (_, plain, code) => plain ?? String.fromCharCode(parseInt(code, 16)));

/**
 * The number in eight binary bytes, as Java's `LongSerializer` writes it.
 * @param {Bytes} bytes
 */
export function longOf(bytes) {
  // Eight bytes have at most twelve characters, so nothing long is converted.
  const isShort = (bytes.text ?? bytes.value ?? "").length <= 12;
  const raw = isShort && isBinary(bytes) ? rawOf(bytes) : undefined;
  return raw?.length === 8 ? new DataView(raw.buffer).getBigInt64(0) : undefined;
}
