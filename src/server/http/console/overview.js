// The first view: what is wrong, charts, the nodes, the groups that lag, and the topics.

import { eachGroup, errorView, poll, request } from "./api.js";
import { chartsView } from "./charts.js";
import { createTopic } from "./dialogs.js";
import { button, card, element, empty, muted, problem, row, show, table } from "./dom.js";
import { count, rate, size } from "./format.js";
import { mostLagging } from "./groups.js";
import { DEFAULT_LOG, overviewLink, topicLink } from "./links.js";
import { link, PAGE_ROWS, pagedList } from "./parts.js";

/** @typedef {import("./api.js").ListedTopic} ListedTopic */
/**
 * @typedef {{id: string, status: {role: string, version: string, lag_records: number | null,
 *   disk_percent: number | null, problem: string | null}}} Node
 */

const MAX_LAGGING = 5;

/**
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
export function overview(parameters, signal) {
  const readiness = element("div", { class: "stack" });
  const check = async () => (await request("readyz", { signal }), show(readiness));
  poll(signal, check, (error) => show(readiness, errorView(error)));
  return [readiness, chartsView(signal), nodesView(signal), laggingView(signal), topicsView(parameters, signal)];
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

/** @param {AbortSignal} signal */
function laggingView(signal) {
  const view = element("div", { class: "stack" });
  async function* lagging() {
    for await (const group of eachGroup(signal)) if (group.lag || group.behind_retention || group.problem) yield group;
  }
  const refresh = async () => {
    const content = await mostLagging(lagging(), MAX_LAGGING);
    show(view, content && card(row(element("h2", {}, "Groups that lag")), ...content));
  };
  // The list of topics shows the same error.
  poll(signal, refresh, () => show(view));
  return view;
}

/**
 * The default log as a topic, if the caller may see it.
 * @param {AbortSignal} signal
 * @returns {Promise<ListedTopic[]>}
 */
async function defaultTopic(signal) {
  /** @type {{logs: import("./api.js").ListedLog[]}} */
  const { logs } = await request("v1/logs", { query: { contains: DEFAULT_LOG }, signal });
  return logs.map((log) => ({ ...log, partitions: 1, records: log.next_offset - log.lowest_offset }));
}

/**
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
function topicsView(parameters, signal) {
  const { contains = "", after } = parameters;
  const hasDefault = !after && DEFAULT_LOG.includes(contains.toLowerCase());
  /** @type {{at: number, records: Map<string, number>}} */
  let last = { at: 0, records: new Map() };
  const read = async () => {
    const page = await request("v1/topics", { query: { contains, after, limit: PAGE_ROWS }, signal });
    /** @type {ListedTopic[]} */
    const topics = [...(hasDefault ? await defaultTopic(signal) : []), ...page.topics];
    const at = performance.now() / 1000;
    const rows = topics.map((topic) => {
      return cellsOf(topic, (Number(topic.records) - (last.records.get(topic.name) ?? NaN)) / (at - last.at));
    });
    last = { at, records: new Map(topics.map((topic) => [topic.name, Number(topic.records)])) };
    const none = empty(contains ? "No topic has such a name." : "There is no topic that you may see.");
    const isNew = !contains && !page.topics.length && topics.length === 1 && !topics[0].records;
    const content = [
      topics.length
        ? table(
            [
              ["Name"],
              ["Partitions", "number wide"],
              ["Records", "number"],
              ["Size", "number"],
              ["Growth", "number wide"],
            ],
            rows,
          )
        : none,
      isNew && empty("Nothing is stored yet. Create a topic, or open @default and append a record."),
    ];
    return { content, next_after: page.next_after };
  };
  const list = { title: "Topics", noun: "topic", action: button("Create topic", createTopic), linkTo: overviewLink };
  return pagedList(list, parameters, signal, read);
}

/**
 * @param {ListedTopic} topic
 * @param {number} perSecond
 */
function cellsOf({ name, partitions, records, bytes, problem }, perSecond) {
  const title = element("div", {}, link(topicLink(name), name), problem && element("p", { class: "bad" }, problem));
  return [title, count(partitions), count(records), size(bytes), perSecond > 0 ? rate(perSecond) : muted("–")];
}
