// A record's key: in a line of a list, and in an opened record.

import { isBinary, keyBytes } from "./bytes.js";
import { element } from "./dom.js";
import { MAX_CHIP_CHARACTERS } from "./input.js";
import { connectPayload } from "./line.js";
import { chipWithNumber } from "./parts.js";
import { valueView } from "./value.js";

/** @typedef {string | import("./api.js").Bytes} Key */

/**
 * Of Kafka Connect's JSON, only the payload is shown. A search finds the key by that.
 * @param {Key} key
 */
export function keyLine(key) {
  const bytes = keyBytes(key);
  const payload = connectPayload(bytes.text ?? "")?.match(/^"payload"\s*:\s*(.*)\}\s*$/s)?.[1];
  if (!payload) return chipWithNumber(bytes);
  return element("span", { title: "The payload of Kafka Connect's JSON" }, chipWithNumber({ text: payload.trimEnd() }));
}

/**
 * JSON, and a key that is too long for a chip, are shown as a value is.
 * @param {Key} key
 */
export function keyView(key) {
  const bytes = keyBytes(key);
  const { text = "", value } = bytes;
  const isLong = isBinary(bytes) ? 2 * (value ?? text).length > MAX_CHIP_CHARACTERS : text.length > MAX_CHIP_CHARACTERS;
  return isLong || isJson(text) ? valueView(bytes) : [chipWithNumber(bytes)];
}

/**
 * Whether a text is an object or a list.
 * @param {string} text
 */
function isJson(text) {
  try {
    return /^[{[]/.test(text) && Boolean(JSON.parse(text));
  } catch {
    return false;
  }
}
