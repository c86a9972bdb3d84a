// The view of a topic: the records of all its partitions, the partitions, its groups and its settings.

import { eachGroup, errorView, nRecordsOf, request, sentence, topicPath, unitOf } from "./api.js";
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
  /** @returns {Promise<Topic>} */
  const read = () => request(`v1/${topicPath(name)}`, { signal });
  const linkTo = (/** @type {import("./api.js").Query} */ query) => topicLink(name, query);
  const title = trail(link(overviewLink(), "Topics"), visible(name));
  const announced = takeAnnounced();
  let topic;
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
    Settings: () => settingsView(topic),
  };
  const append = permissions.includes("produce") && button("Append", () => appendToTopic(topic), "primary");
  return [
    row(title, append),
    polled(element("div", { class: "stack" }, ...summaryOf(topic)), signal, async () => summaryOf(await read())),
    ...announced,
    ...tabs(views, parameters.tab, linkTo),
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
  /** Yields the groups of this topic, each with its lag there. */
  async function* groups() {
    for await (const group of eachGroup(signal)) {
      const here = group.topics.find((topic) => topic.name === name);
      if (here) yield { ...group, lag: here.lag, behind_retention: here.behind_retention, topics: [here] };
    }
  }
  return polled(card(empty("Loading…")), signal, async () => {
    return (await mostLagging(groups(), PAGE_ROWS)) ?? [empty("No group that you may see reads this topic.")];
  });
}

/** @param {Topic} topic */
function settingsView(topic) {
  const actions = row(
    button("Configure", () => configureTopic(topic)),
    button("Empty topic", () => emptyTopic(topic), "danger"),
    button("Delete topic", () => deleteTopic(topic), "danger"),
  );
  const settings = settingsTable(topic, topic.compression);
  return card(settings, topic.permissions.includes("admin") && actions);
}
