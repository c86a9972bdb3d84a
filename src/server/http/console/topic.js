// The view of a topic: the records of all its partitions, the partitions, its groups and its settings.

import { eachGroupOf, errorView, nRecordsOf, request, sentence, topicPath, unitOf } from "./api.js";
import { appendToTopic } from "./append.js";
import { configureTopic, deleteTopic, emptyTopic } from "./dialogs.js";
import { button, card, element, empty, muted, problem, row, table } from "./dom.js";
import { count, counted, size, visible } from "./format.js";
import { mostLagging } from "./groups.js";
import { logLink, overviewLink, topicLink } from "./links.js";
import { PAGE_ROWS } from "./list.js";
import { cursorsView, settingsTable } from "./log.js";
import { link, polled, tabs, takeAnnounced, trail } from "./parts.js";
import { RecordsView } from "./records.js";

/** @typedef {import("./api.js").Topic} Topic */

/**
 * @param {string} name
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
export async function topicView(name, parameters, signal) {
  /**
   * The topic as it was last read, with which a dialog opens.
   * @type {Topic}
   */
  let topic;
  /** @returns {Promise<Topic>} */
  const read = async () => (topic = await request(`v1/${topicPath(name)}`, { signal }));
  const linkTo = (/** @type {import("./api.js").Query} */ query) => topicLink(name, query);
  const title = trail(link(overviewLink(), "Topics"), visible(name));
  const announced = takeAnnounced();
  try {
    topic = await read();
  } catch (error) {
    return [row(title), ...announced, errorView(error)];
  }
  const { logs, permissions } = topic;
  const source = { name, partitions: logs, refresh: async () => (await read()).logs, link: linkTo };
  const mayConsume = permissions.includes("consume");
  const views = {
    Records: mayConsume && (() => new RecordsView(source, parameters, signal).element),
    Partitions: () => polled(card(partitionsTable(topic)), signal, async () => [partitionsTable(await read())]),
    Groups: mayConsume && (() => groupsView(name, signal)),
    Cursors: mayConsume && !topic.cursors_denied && logs.length === 1 && (() => cursorsView(logs[0], signal)),
    Settings: () => settingsView(topic, read, signal),
  };
  const append = permissions.includes("produce") && button("Append", () => appendToTopic(topic), "primary");
  return [
    row(title, append),
    polled(element("div", { class: "stack" }, ...summaryOf(topic)), signal, async () => summaryOf(await read())),
    ...announced,
    ...tabs(views, parameters, linkTo),
  ];
}

/** @param {Topic} topic */
function summaryOf(topic) {
  const records = counted(topic.records, unitOf(topic));
  const facts = [counted(topic.partitions, "partition"), records, size(topic.bytes)];
  return [muted(facts.join(" · ")), topic.problem && problem(sentence(topic.problem))];
}

/** @param {Topic} topic */
function partitionsTable({ logs, settings, partitions: nPartitions }) {
  const rows = logs.map(
    ({ name, partition, lowest_offset: lowest, next_offset: next, bytes, segments, problem }, index) => {
      const trouble = problem ?? (index >= nPartitions && "hidden from Kafka's clients by a missing partition");
      const figures = [count(nRecordsOf(logs[index])), `${lowest}`, `${next}`, size(bytes)];
      return [
        `${partition}`,
        element("div", {}, link(logLink(name), name), trouble && element("p", { class: "bad" }, trouble)),
        ...figures.map((figure) => (segments ? figure : "–")),
      ];
    },
  );
  return table(
    [
      ["Partition"],
      ["Log"],
      [sentence(`${unitOf({ settings })}s`), "number"],
      ["Lowest offset", "number wide"],
      ["Next offset", "number wide"],
      ["Size", "number"],
    ],
    rows,
  );
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 */
function groupsView(name, signal) {
  return polled(card(empty("Loading…")), signal, async () => {
    const lagging = await mostLagging(eachGroupOf(name, signal), PAGE_ROWS);
    return lagging ?? [empty("No group that you may see reads this topic.")];
  });
}

/**
 * @param {Topic} topic
 * @param {() => Promise<Topic>} read
 * @param {AbortSignal} signal
 */
function settingsView(topic, read, signal) {
  const actions = row(
    button("Configure", () => configureTopic(topic, read)),
    button("Empty topic", () => emptyTopic(topic.name, read), "danger"),
    button("Delete topic", () => deleteTopic(topic.name, read), "danger"),
  );
  const settings = polled(element("div", {}, settingsTable(topic)), signal, async () => [
    settingsTable((topic = await read())),
  ]);
  return card(settings, topic.permissions.includes("admin") && actions);
}
