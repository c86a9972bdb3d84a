// Numbers, times and users' bytes as text.

const NUMBERS = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/** Deeper JSON isn't indented further, which bounds the length of the result. */
const MAX_INDENT = 16;

/** @param {number} number */
export const count = (number) => NUMBERS.format(number);

/**
 * @param {number} number
 * @param {string} noun
 */
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/** @param {number} perSecond */
export const rate = (perSecond) => `${perSecond > 0 && perSecond < 10 ? perSecond.toFixed(1) : count(perSecond)}/s`;

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), 4);
  return power ? `${(bytes / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB` : `${bytes} B`;
}

/** @param {number} seconds */
export const duration = (seconds) =>
  seconds < 1 ? `${Number((seconds * 1000).toPrecision(2))} ms` : `${seconds.toFixed(1)} s`;

/**
 * In UTC, like times in links.
 * @param {string} rfc3339
 */
export const time = (rfc3339) => `${rfc3339.slice(0, 23).replace("T", " ")}Z`;

/**
 * Escapes control characters, and those that reorder text.
 * @param {string} text
 */
export function visible(text) {
  const escape = (/** @type {string} */ character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return text.replace(/(?![\n\t]|\r\n|\r$)[\p{Cc}\p{Bidi_Control}]/gu, escape);
}

/**
 * Indents a JSON object or list, and returns other text as it is. Its tokens stay: parsing would round long numbers.
 * @param {string} text
 */
export function pretty(text) {
  try {
    if (typeof JSON.parse(text) !== "object") return text;
  } catch {
    return text;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\[\s*\]|\{\s*\}|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return (depth++, token + line());
    if (token === "}" || token === "]") return (depth--, line() + token);
    return { ",": `,${line()}`, ":": ": " }[token] ?? token.trim();
  });
}

/**
 * @param {string} bytes one character for each byte
 */
export const hex = (bytes) => Array.from(bytes, (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");

/**
 * Sixteen bytes a line, after their position and before their ASCII.
 * @param {string} bytes one character for each byte
 */
export function hexDump(bytes) {
  const lines = (bytes.match(/.{1,16}/gs) ?? []).map((line, index) => {
    return `${(index * 16).toString(16).padStart(6, "0")}  ${hex(line).padEnd(47)}  ${line.replace(/[^ -~]/g, ".")}`;
  });
  return lines.join("\n");
}
