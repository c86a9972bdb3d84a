// Lists of consumer groups: the page of all, and those that lag most.

import { eachGroup } from "./api.js";
import { element, empty, muted, row, table } from "./dom.js";
import { count, counted, visible } from "./format.js";
import { groupLink, groupsLink, topicLink } from "./links.js";
import { link, PAGE_ROWS, pagedList } from "./parts.js";

/** @typedef {import("./api.js").ListedGroup} ListedGroup */

const MAX_TOPICS = 3;

export const BEHIND_RETENTION = "retention has removed unread records";

/**
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
export function groupsPage(parameters, signal) {
  const { contains = "", after } = parameters;
  const read = async () => {
    const groups = [];
    // One more than a page tells whether there is another.
    for await (const group of eachGroup(signal, { after, limit: !contains && PAGE_ROWS + 1 })) {
      if (group.name.toLowerCase().includes(contains.toLowerCase())) groups.push(group);
      if (groups.length > PAGE_ROWS) break;
    }
    const none = contains
      ? "No group has such a name."
      : "There is no group that you may see. Kafka's consumers form them.";
    const content = [groups.length ? groupsTable(groups.slice(0, PAGE_ROWS)) : empty(none)];
    return { content, next_after: groups.length > PAGE_ROWS ? groups[PAGE_ROWS - 1].name : null };
  };
  return [pagedList({ title: "Groups", noun: "group", linkTo: groupsLink }, parameters, signal, read)];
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
  const more = nGroups > limit && row(link(groupsLink(), `and ${counted(nGroups - limit, "other group")}`));
  return nGroups ? [groupsTable(worst), more] : undefined;
}

/** @param {ListedGroup[]} groups */
function groupsTable(groups) {
  const rows = groups.map(({ name, state, members, lag, behind_retention, problem, topics }) => {
    const troubles = [behind_retention && BEHIND_RETENTION, problem];
    const links = topics
      .slice(0, MAX_TOPICS)
      .flatMap(({ name }, index) => [index > 0 && ", ", link(topicLink(name), name)]);
    return [
      element(
        "div",
        {},
        link(groupLink(name), visible(name)),
        ...troubles.map((text) => text && element("p", { class: "bad" }, text)),
      ),
      element(
        "span",
        {},
        ...links,
        topics.length > MAX_TOPICS && muted(` and ${count(topics.length - MAX_TOPICS)} more`),
      ),
      element("span", { class: state === "stable" ? "good" : "muted" }, state),
      count(members),
      topics.length ? count(lag) : muted("–"),
    ];
  });
  return table(
    [["Group"], ["Topics", "wide"], ["State", "short wide"], ["Members", "number"], ["Lag", "number"]],
    rows,
  );
}
