// Parts that several views share: titles, tabs, polled content, keys and headers, and the outcome of a change.

import { errorView, poll } from "./api.js";
import { HEX_PREFIX, isBinary, longOf, written } from "./bytes.js";
import { element, muted, show } from "./dom.js";
import { MAX_CHIP_CHARACTERS } from "./input.js";

/** @typedef {import("./api.js").Query} Query */
/** @typedef {import("./dom.js").Child} Child */

/**
 * @param {string} href
 * @param {string} text
 */
export const link = (href, text) => element("a", { href }, text);

/**
 * A title that leads back to the views above.
 * @param {Child[]} steps
 */
export const trail = (...steps) =>
  element("h1", {}, ...steps.flatMap((step, index) => [index > 0 && muted(" / "), step]));

/**
 * The tabs, and the view of the current one. A search outlasts a visit to another tab.
 * @param {Record<string, (() => HTMLElement) | false>} views by title
 * @param {import("./links.js").Parameters} parameters
 * @param {(query: Query) => string} linkTo
 */
export function tabs(views, parameters, linkTo) {
  const offered = Object.entries(views).flatMap(([title, view]) => (view ? [{ title, view }] : []));
  const current = offered.find(({ title }) => title.toLowerCase() === parameters.tab) ?? offered[0];
  const links = offered.map(({ title }, index) => {
    const href = linkTo({ ...parameters, open: "", tab: index > 0 && title.toLowerCase() });
    return element("a", { id: `tab-${index}`, href, "aria-current": title === current.title && "page" }, title);
  });
  return [element("nav", { class: "tabs" }, ...links), current.view()];
}

/**
 * Keeps what a node shows up to date, or shows why it can't.
 * @param {HTMLElement} node
 * @param {AbortSignal} signal
 * @param {() => Promise<Child[]>} content
 */
export function polled(node, signal, content) {
  poll(
    signal,
    async () => show(node, ...(await content())),
    (error) => show(node, errorView(error)),
  );
  return node;
}

/**
 * A key, or a header after its name.
 * @param {import("./api.js").Bytes} bytes
 * @param {string} [name]
 */
export function chip(bytes, name = "") {
  const text = bytes.value === null ? "" : written(bytes);
  const all = name + text;
  const shown = all.length > MAX_CHIP_CHARACTERS ? `${all.slice(0, MAX_CHIP_CHARACTERS)}…` : all;
  const nMuted = name.length + (isBinary(bytes) ? HEX_PREFIX.length : 0);
  const style = bytes.value === null ? "chip null" : "chip";
  return element("code", { class: style }, muted(shown.slice(0, nMuted)), shown.slice(nMuted));
}

/**
 * A chip, and the number that it may stand for. That number isn't part of the chip, which is copied into searches.
 * @param {import("./api.js").Bytes} bytes
 * @param {string} [name]
 */
export function chipWithNumber(bytes, name) {
  const number = longOf(bytes);
  if (number === undefined) return chip(bytes, name);
  return element("span", {}, chip(bytes, name), element("span", { class: "long muted" }, ` = ${number}`));
}

/** @type {HTMLElement[]} */
let announced = [];

/**
 * Keeps the outcome of a change for the view that follows. It isn't part of the link, which could be shared or forged.
 * @param {HTMLElement[]} notices
 */
export function announce(notices) {
  announced = notices;
}

export const takeAnnounced = () => announced.splice(0);
