// The first view: what is wrong, charts, the nodes, the groups that lag, and the topics.

import { DEFAULT_LOG, eachGroup, eachTopic, errorView, poll, request, unitOf } from "./api.js";
import { chartsView } from "./charts.js";
import { createTopic } from "./dialogs.js";
import { button, card, element, empty, muted, problem, row, show, table } from "./dom.js";
import { count, counted, rate, size } from "./format.js";
import { mostLagging } from "./groups.js";
import { overviewLink, topicLink } from "./links.js";
import { listView } from "./list.js";
import { link } from "./parts.js";

/** @typedef {import("./api.js").ListedTopic} ListedTopic */
/**
 * @typedef {{id: string, status: {role: string, version: string, lag_records: number | null,
 *   disk_percent: number | null, problem: string | null}}} Node
 */

const MAX_LAGGING = 5;

/** @type {import("./list.js").Column<ListedTopic & {perSecond: number}>[]} */
const COLUMNS = [
  {
    title: "Name",
    cell: ({ name, problem }) =>
      element("div", {}, link(topicLink(name), name), problem && element("p", { class: "bad" }, problem)),
  },
  {
    title: "Partitions",
    style: "number wide",
    cell: (topic) => count(topic.partitions),
    figure: (topic) => topic.partitions,
  },
  {
    title: "Records",
    style: "number",
    cell: (topic) => (unitOf(topic) === "record" ? count(topic.records) : counted(topic.records, "offset")),
    figure: (topic) => topic.records,
  },
  { title: "Size", style: "number", cell: (topic) => size(topic.bytes), figure: (topic) => topic.bytes },
  { title: "Growth", style: "number wide", cell: ({ perSecond }) => (perSecond > 0 ? rate(perSecond) : muted("–")) },
];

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
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
function topicsView(parameters, signal) {
  const { contains = "" } = parameters;
  /** @type {{at: number, records: Map<string, number>}} */
  let last = { at: 0, records: new Map() };
  const action = Object.assign(button("Create topic", createTopic), { hidden: true });
  const read = async () => {
    const topics = [];
    let mayCreate = false;
    for await (const topic of eachTopic(contains, signal, (page) => page.may_create && (mayCreate = true)))
      topics.push(topic);
    action.hidden = !mayCreate;
    const at = performance.now() / 1000;
    const items = topics.map((topic) => {
      return { ...topic, perSecond: (Number(topic.records) - (last.records.get(topic.name) ?? NaN)) / (at - last.at) };
    });
    last = { at, records: new Map(topics.map((topic) => [topic.name, Number(topic.records)])) };
    const hasDefault = topics[0]?.name === DEFAULT_LOG;
    const total = hasDefault ? `${counted(topics.length - 1, "topic")} and the default log` : undefined;
    const isNew = !contains && hasDefault && topics.length === 1 && !topics[0].records;
    const none = contains ? "No topic has such a name." : "There is no topic that you may see.";
    const note = isNew
      ? `Nothing is stored yet.${mayCreate ? " Create a topic, or open @default and append a record." : ""}`
      : !topics.length && none;
    return { items, total, note: note && empty(note) };
  };
  return listView(
    { title: "Topics", noun: "topic", columns: COLUMNS, read, action, linkTo: overviewLink },
    parameters,
    signal,
  );
}
