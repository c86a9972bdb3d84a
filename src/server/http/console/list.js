// A list of topics or groups that can be searched by name and sorted, and has pages. The API sorts only by name and
// doesn't count, so each refresh fetches the whole list.

import { card, element, empty, muted, table } from "./dom.js";
import { count, counted } from "./format.js";
import { go } from "./links.js";
import { polled } from "./parts.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {import("./links.js").Parameters} Parameters */
/**
 * A column with a `figure` can be sorted, with the largest first. The first column has the names.
 * @template Item
 * @typedef {{title: string, style?: string, cell: (item: Item) => Child, figure?: (item: Item) => number | bigint}} Column
 */
/**
 * @template Item
 * @typedef {object} List
 * @property {string} title
 * @property {string} noun
 * @property {Column<Item>[]} columns
 * @property {() => Promise<{items: Item[], total?: string, note?: Child}>} read returns all items, sorted by name
 * @property {(query: import("./api.js").Query) => string} linkTo
 * @property {HTMLElement} [action]
 */

export const PAGE_ROWS = 50;

/**
 * @template Item
 * @param {List<Item>} list
 * @param {Parameters} parameters
 * @param {AbortSignal} signal
 */
export function listView(list, parameters, signal) {
  const { title, noun, action, linkTo } = list;
  const { contains = "", sort, reverse } = parameters;
  const label = `Find a ${noun}`;
  const name = element("input", {
    id: "search",
    type: "search",
    value: contains,
    placeholder: label,
    "aria-label": label,
  });
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    go(linkTo({ contains: name.value.trim(), sort, reverse }));
  };
  const total = element("span", { class: "muted total" });
  const content = polled(element("div", { class: "parts" }, empty("Loading…")), signal, async () => {
    const { items, note, ...found } = await list.read();
    // A click on a column's title or on another page shows the view anew, in which the list may be far down.
    if ((sort || parameters.page) && !total.textContent) setTimeout(() => total.scrollIntoView({ block: "center" }));
    total.textContent = found.total ?? counted(items.length, noun);
    return [...(items.length ? pageOf(list, items, parameters) : []), note];
  });
  const heading = element("h1", {}, title);
  return card(element("form", { class: "row", role: "search", submit }, heading, total, name, action), content);
}

/**
 * @template Item
 * @param {List<Item>} list
 * @param {Item[]} items
 * @param {Parameters} parameters
 */
function pageOf({ columns, linkTo }, items, { contains, sort, reverse, page }) {
  const sorted = columns.find(({ title, figure }) => figure && title.toLowerCase() === sort) ?? columns[0];
  const { figure } = sorted;
  if (figure) items.sort((one, other) => Number(figure(other)) - Number(figure(one)));
  if (reverse) items.reverse();
  /** @type {[Child, string?, string?][]} */
  const titles = columns.map((column, index) => {
    const { title, style } = column;
    if (index && !column.figure) return [title, style];
    const href = linkTo({ contains, sort: title.toLowerCase(), reverse: column === sorted && !reverse });
    const order = Boolean(figure) === Boolean(reverse) ? "ascending" : "descending";
    return [element("a", { id: `sort-${index}`, href }, title), style, column === sorted ? order : undefined];
  });
  const nPages = Math.ceil(items.length / PAGE_ROWS);
  const number = Math.min(Math.max(parseInt(page) || 1, 1), nPages);
  const start = (number - 1) * PAGE_ROWS;
  const rows = items.slice(start, start + PAGE_ROWS).map((item) => columns.map(({ cell }) => cell(item)));
  const pageLink = (/** @type {string} */ text, /** @type {number} */ page) =>
    page > 0 &&
    page <= nPages &&
    element("a", { class: "button", href: linkTo({ contains, sort, reverse, page }) }, text);
  const place = element("p", {}, muted(`${count(start + 1)}–${count(start + rows.length)} of ${count(items.length)}`));
  const links = [pageLink("Previous page", number - 1), pageLink("Next page", number + 1)];
  return [table(titles, rows), nPages > 1 && element("div", { class: "row" }, place, ...links)];
}
