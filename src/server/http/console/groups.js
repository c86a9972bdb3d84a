// Lists of consumer groups: the page of all, and those that lag most.

import { eachGroup } from "./api.js";
import { element, empty, muted, row, table } from "./dom.js";
import { count, counted, visible } from "./format.js";
import { groupLink, groupsLink, topicLink } from "./links.js";
import { listView } from "./list.js";
import { link } from "./parts.js";

/** @typedef {import("./api.js").ListedGroup} ListedGroup */

const MAX_TOPICS = 3;

export const BEHIND_RETENTION = "records were removed unread";

/** @type {import("./list.js").Column<ListedGroup>[]} */
const COLUMNS = [
  { title: "Group", cell: nameCell },
  { title: "Topics", style: "wide", cell: topicsCell },
  {
    title: "State",
    style: "short wide",
    cell: ({ state }) => element("span", { class: state === "stable" ? "good" : "muted" }, state),
  },
  { title: "Members", style: "number", cell: ({ members }) => count(members), figure: ({ members }) => members },
  {
    title: "Lag",
    style: "number",
    cell: ({ topics, lag }) => (topics.length ? count(lag) : muted("–")),
    figure: ({ lag }) => lag,
  },
];

/**
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
export function groupsPage(parameters, signal) {
  const { contains = "" } = parameters;
  const none = contains
    ? "No group has such a name."
    : "There is no group that you may see. Kafka's consumers form them.";
  const read = async () => {
    const items = [];
    for await (const group of eachGroup(signal)) {
      if (group.name.toLowerCase().includes(contains.toLowerCase())) items.push(group);
    }
    return { items, note: !items.length && empty(none) };
  };
  return [listView({ title: "Groups", noun: "group", columns: COLUMNS, read, linkTo: groupsLink }, parameters, signal)];
}

/**
 * A table of the groups that retention has passed, then of those with the most lag; `undefined` without a group.
 * @param {AsyncIterable<ListedGroup>} groups
 * @param {number} limit
 */
export async function mostLagging(groups, limit) {
  /** @type {ListedGroup[]} */
  const worst = [];
  let nGroups = 0;
  for await (const group of groups) {
    nGroups++;
    worst.push(group);
    worst.sort((one, other) => +other.behind_retention - +one.behind_retention || Number(other.lag - one.lag));
    worst.splice(limit);
  }
  if (!nGroups) return undefined;
  const rows = worst.map((group) => COLUMNS.map(({ cell }) => cell(group)));
  const total = `${nGroups > limit ? `${limit} of ` : ""}${counted(nGroups, "group")}`;
  return [
    table(
      COLUMNS.map(({ title, style }) => [title, style]),
      rows,
    ),
    row(element("p", {}, muted(total)), nGroups > limit && link(groupsLink({ sort: "lag" }), "All groups by lag")),
  ];
}

/** @param {ListedGroup} group */
function nameCell({ name, behind_retention, problem }) {
  const troubles = [behind_retention && BEHIND_RETENTION, problem];
  const notes = troubles.map((text) => text && element("p", { class: "bad" }, text));
  return element("div", {}, link(groupLink(name), visible(name)), ...notes);
}

/** @param {ListedGroup} group */
function topicsCell({ topics }) {
  const links = topics
    .slice(0, MAX_TOPICS)
    .flatMap(({ name }, index) => [index > 0 && ", ", link(topicLink(name), name)]);
  const more = topics.length > MAX_TOPICS && muted(` and ${count(topics.length - MAX_TOPICS)} more`);
  return element("span", {}, ...links, more);
}
