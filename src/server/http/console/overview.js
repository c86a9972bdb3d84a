// The first view: what is wrong, charts, the nodes and the logs.

import { errorView, poll, request } from "./api.js";
import { chartsView } from "./charts.js";
import { createLog } from "./dialogs.js";
import { button, card, element, empty, muted, problem, row, show, table } from "./dom.js";
import { count, rate, size } from "./format.js";
import { go, logLink, overviewLink } from "./links.js";

/** @typedef {import("./api.js").ListedLog} ListedLog */
/**
 * @typedef {{id: string, status: {role: string, version: string, lag_records: number | null,
 *   disk_percent: number | null, problem: string | null}}} Node
 */

const PAGE_LOGS = 50;

/**
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
export function overview(parameters, signal) {
  const readiness = element("div", { class: "stack" });
  const check = async () => (await request("readyz", { signal }), show(readiness));
  poll(signal, check, (error) => show(readiness, errorView(error)));
  return [readiness, chartsView(signal), nodesView(signal), logsView(parameters, signal)];
}

/** @param {AbortSignal} signal */
function nodesView(signal) {
  const view = element("div", { class: "stack" });
  const refresh = async () => {
    /** @type {{servers: Node[], seen_by?: string, problems?: string[]}} */
    const { servers, seen_by, problems = [] } = await request("v1/servers", { signal });
    if (!seen_by) return show(view);
    const rows = servers.map(({ id, status: node }) => [
      element("span", {}, id, id === seen_by && muted(" (this one)")),
      node.role,
      element("span", { class: node.problem ? "bad" : "good" }, node.problem ?? "healthy"),
      node.lag_records === null ? "–" : count(node.lag_records),
      node.disk_percent === null ? "–" : `${node.disk_percent} %`,
      node.version,
    ]);
    const nodes = table(
      [
        ["Node", "short"],
        ["Role", "short"],
        ["State"],
        ["Lag", "number wide"],
        ["Disk", "number wide"],
        ["Version", "number wide"],
      ],
      rows,
    );
    show(view, ...problems.map((text) => problem(text)), card(row(element("h2", {}, "Nodes")), nodes));
  };
  poll(signal, refresh, () => show(view));
  return view;
}

/**
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
function logsView({ contains = "", after }, signal) {
  const list = element("div", { class: "parts" }, empty("Loading…"));
  const welcome = empty("Nothing is stored yet. Create a log, or open @default and append a record.");
  const paging = element("div", { class: "row end", hidden: true });
  const name = element("input", {
    id: "search",
    type: "search",
    value: contains,
    placeholder: "Find a log",
    "aria-label": "Find a log",
  });
  const submit = (/** @type {Event} */ event) => (
    event.preventDefault(),
    go(overviewLink({ contains: name.value.trim() }))
  );
  const link = (/** @type {string} */ text, /** @type {string} */ after) =>
    element("a", { class: "button", href: overviewLink({ contains, after }) }, text);
  /** @type {{at: number, ends: Map<string, bigint>}} */
  let last = { at: 0, ends: new Map() };
  const refresh = async () => {
    /** @type {{logs: ListedLog[], next_after: string | null}} */
    const { logs, next_after } = await request("v1/logs", { query: { contains, after, limit: PAGE_LOGS }, signal });
    const at = performance.now() / 1000;
    const rows = logs.map((log) =>
      cellsOf(log, Number(log.next_offset - (last.ends.get(log.name) ?? log.next_offset)) / (at - last.at)),
    );
    last = { at, ends: new Map(logs.map((log) => [log.name, log.next_offset])) };
    const none = empty(contains ? "No log has such a name." : "There is no log that you may see.");
    show(
      list,
      logs.length
        ? table([["Name"], ["Records", "number"], ["Size", "number"], ["Appends", "number wide"]], rows)
        : none,
      !contains && logs.length === 1 && logs[0].name === "@default" && !logs[0].next_offset && welcome.cloneNode(true),
    );
    show(paging, after && link("First page", ""), next_after && link("Next page", next_after));
    paging.hidden = !paging.hasChildNodes();
  };
  poll(signal, refresh, (error) => show(list, errorView(error)));
  const form = element(
    "form",
    { class: "row", role: "search", submit },
    element("h1", {}, "Logs"),
    name,
    button("Create log", createLog),
  );
  return card(form, list, paging);
}

/**
 * @param {ListedLog} log
 * @param {number} perSecond
 */
function cellsOf({ name, lowest_offset, next_offset, bytes, segments, problem }, perSecond) {
  const title = element(
    "div",
    {},
    element("a", { href: logLink(name) }, name),
    problem && element("p", { class: "bad" }, problem),
  );
  const figures = segments ? [count(next_offset - lowest_offset), size(bytes)] : ["–", "–"];
  return [title, ...figures, perSecond > 0 ? rate(perSecond) : muted("–")];
}
