// Numbers, times and users' bytes as text.

const NUMBERS = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/** Deeper JSON isn't indented further, which bounds the length of the result. */
const MAX_INDENT = 16;

const BLOCK_CHARACTERS = 8192;
const BLOCK_BYTES = 2048;

/** @param {number | bigint} number */
export const count = (number) => NUMBERS.format(number);

/**
 * @param {number | bigint} number
 * @param {string} noun
 */
export const counted = (number, noun) => `${count(number)} ${noun}${Number(number) === 1 ? "" : "s"}`;

/**
 * Writes sorted numbers as `0–3, 7`.
 * @param {number[]} numbers
 */
export function numberRanges(numbers) {
  const firsts = numbers.filter((number, index) => numbers[index - 1] !== number - 1);
  const lasts = numbers.filter((number, index) => numbers[index + 1] !== number + 1);
  return firsts.map((first, index) => (first === lasts[index] ? first : `${first}–${lasts[index]}`)).join(", ");
}

/** @param {number} perSecond */
export const rate = (perSecond) => `${perSecond > 0 && perSecond < 10 ? perSecond.toFixed(1) : count(perSecond)}/s`;

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), 4);
  return power ? `${(bytes / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB` : `${bytes} B`;
}

/**
 * A size as it can be typed, without rounding: `10 GiB`, `1.5 GB`, `1000 B`.
 * @param {number} bytes
 */
export function exactSize(bytes) {
  const units = [4, 3, 2, 1].flatMap((power) => [
    { name: `${"KMGT"[power - 1]}iB`, length: 1024 ** power },
    { name: `${"KMGT"[power - 1]}B`, length: 1000 ** power },
  ]);
  const unit = units.find(({ length }) => bytes >= length && bytes % (length / 4) === 0);
  return unit ? `${bytes / unit.length} ${unit.name}` : `${bytes} B`;
}

/** @param {number} seconds */
export const duration = (seconds) =>
  seconds < 1 ? `${Number((seconds * 1000).toPrecision(2))} ms` : `${seconds.toFixed(1)} s`;

/**
 * A time in the browser's zone, with its offset from UTC. One that is beyond the calendar stays as it is.
 * @param {string | number} when RFC 3339, or Unix milliseconds
 */
export function time(when) {
  const minutes = -Math.round(new Date(when).getTimezoneOffset());
  const local = new Date(new Date(when).getTime() + minutes * 60_000);
  if (!(local.getUTCFullYear() >= 0 && local.getUTCFullYear() <= 9999)) return `${when}`;
  return `${local.toISOString().slice(0, 23).replace("T", " ")} ${utcOffset(minutes)}`;
}

/** @param {number} minutes ahead of UTC */
export const utcOffset = (minutes) =>
  (minutes < 0 ? "-" : "+") + new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);

/** @param {string} character */
export const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;

/**
 * Escapes control characters, and those that reorder text.
 * @param {string} text
 */
export const visible = (text) => text.replace(/(?![\n\t]|\r\n|\r$)[\p{Cc}\p{Bidi_Control}]/gu, escaped);

/**
 * Indents a JSON object or list, and leaves other text as it is. Its tokens stay: parsing would round long numbers.
 * @param {string} text
 * @returns {Generator<string, void, void>}
 */
function* indented(text) {
  try {
    if (typeof JSON.parse(text) !== "object") return yield text;
  } catch {
    return yield text;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
  for (const [token] of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|\[\s*\]|\{\s*\}|[{}[\],:]|[^\s{}[\],:]+/g)) {
    if (token === "{" || token === "[") yield (depth++, token + line());
    else if (token === "}" || token === "]") yield (depth--, line() + token);
    else if (token === ",") yield `,${line()}`;
    else yield token === ":" ? ": " : token;
  }
}

/**
 * Text as it is shown, in blocks that are quick to lay out. A block ends with a line unless that is longer.
 * @param {string} text
 */
export function* textBlocks(text) {
  let rest = "";
  for (const piece of indented(text)) {
    rest += piece;
    while (rest.length > BLOCK_CHARACTERS) {
      const start = rest.slice(0, BLOCK_CHARACTERS);
      const block = start.slice(0, start.lastIndexOf("\n") + 1) || start.replace(/[\ud800-\udbff]$/, "");
      rest = rest.slice(block.length);
      yield visible(block);
    }
  }
  yield visible(rest);
}

/**
 * @param {Uint8Array} bytes
 * @param {string} separator
 */
export const hex = (bytes, separator) =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(separator);

/**
 * Sixteen bytes a line, after their position and before their ASCII, in blocks that are quick to lay out.
 * @param {Uint8Array} bytes
 */
export function* hexBlocks(bytes) {
  for (let start = 0; start < bytes.length; start += BLOCK_BYTES) {
    const lines = [];
    for (let at = start; at < Math.min(start + BLOCK_BYTES, bytes.length); at += 16) {
      const line = bytes.subarray(at, at + 16);
      const ascii = String.fromCharCode(...line).replace(/[^ -~]/g, ".");
      lines.push(`${at.toString(16).padStart(6, "0")}  ${hex(line, " ").padEnd(47)}  ${ascii}`);
    }
    yield lines.join("\n");
  }
}
