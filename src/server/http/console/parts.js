// Parts that several views share: titles, tabs, and lists that are polled or have pages.

import { errorView, poll } from "./api.js";
import { card, element, empty, muted, show } from "./dom.js";
import { go } from "./links.js";

/** @typedef {import("./api.js").Query} Query */
/** @typedef {import("./dom.js").Child} Child */

/** The rows of a page of topics or groups. */
export const PAGE_ROWS = 50;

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
 * The tabs, and the view of the current one.
 * @param {Record<string, (() => HTMLElement) | false>} views by title
 * @param {string | undefined} chosen
 * @param {(query: Query) => string} linkTo
 */
export function tabs(views, chosen, linkTo) {
  const offered = Object.entries(views).flatMap(([title, view]) => (view ? [{ title, view }] : []));
  const current = offered.find(({ title }) => title.toLowerCase() === chosen) ?? offered[0];
  const links = offered.map(({ title }, index) => {
    const href = linkTo({ tab: index > 0 && title.toLowerCase() });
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
 * A card with a list that can be searched by name, and has pages.
 * @param {{title: string, noun: string, action?: HTMLElement, linkTo: (query: Query) => string}} list
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 * @param {() => Promise<{content: Child[], next_after: string | null}>} read
 */
export function pagedList({ title, noun, action, linkTo }, { contains = "", after }, signal, read) {
  const label = `Find a ${noun}`;
  const name = element("input", {
    id: "search",
    type: "search",
    value: contains,
    placeholder: label,
    "aria-label": label,
  });
  const submit = (/** @type {Event} */ event) => (event.preventDefault(), go(linkTo({ contains: name.value.trim() })));
  const pageLink = (/** @type {string} */ text, /** @type {string} */ after) =>
    element("a", { class: "button", href: linkTo({ contains, after }) }, text);
  const list = polled(element("div", { class: "parts" }, empty("Loading…")), signal, async () => {
    const { content, next_after } = await read();
    const links = [after && pageLink("First page", ""), next_after && pageLink("Next page", next_after)];
    return [...content, links.some(Boolean) && element("div", { class: "row end" }, ...links)];
  });
  return card(element("form", { class: "row", role: "search", submit }, element("h1", {}, title), name, action), list);
}
