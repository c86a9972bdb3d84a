// The view of a consumer group: its lag in each partition and its members, and the dialogs that reset and delete it.

import { errorView, groupPath, request, sentence } from "./api.js";
import { ask, nameCheck } from "./ask.js";
import {
  button,
  card,
  checkbox,
  choice,
  element,
  empty,
  field,
  muted,
  problem,
  row,
  show,
  table,
  valuesOf,
} from "./dom.js";
import { count, counted, numberRanges, time, visible } from "./format.js";
import { BEHIND_RETENTION } from "./groups.js";
import { timeOf } from "./input.js";
import { groupLink, groupsLink, logLink, topicLink } from "./links.js";
import { link, polled, trail } from "./parts.js";
import { max } from "./scan.js";

/**
 * @typedef {{member: string, instance: string | null, client_id: string, host: string, protocol: string,
 *   topics: {name: string, partitions: number[]}[]}} Member
 */
/**
 * @typedef {{topic: string, partition: number, offset: bigint | null, lowest_offset: bigint, next_offset: bigint,
 *   lag: bigint, behind_retention: boolean, member: string | null, updated: string | null,
 *   problem: string | null}} Position
 */
/**
 * @typedef {import("./api.js").ListedGroup & {assignments: Member[], partitions: Position[], may_reset: string[],
 *   may_delete: boolean}} Group
 */
/** @typedef {{partition: number, previous_offset: bigint | null, offset: bigint, lag: bigint}} Move */
/** @typedef {{topic: string, partitions: Move[]}} Plan */

/**
 * @param {string} name
 * @param {import("./links.js").Parameters} _parameters
 * @param {AbortSignal} signal
 */
export async function groupView(name, _parameters, signal) {
  const read = () => request(`v1/${groupPath(name)}`, { signal });
  const title = trail(link(groupsLink(), "Groups"), visible(name));
  /** @type {Group} */
  let group;
  try {
    group = await read();
  } catch (error) {
    return [row(title), errorView(error)];
  }
  const details = element("div", { class: "stack" }, ...detailsOf(group));
  return [
    row(
      title,
      group.may_reset.length > 0 && button("Reset offsets", () => resetGroup(group, read)),
      group.may_delete && button("Delete group", () => deleteGroup(group), "danger"),
    ),
    polled(details, signal, async () => detailsOf((group = await read()))),
  ];
}

/** @param {Group} group */
function detailsOf(group) {
  const facts = [sentence(group.state), counted(group.members, "member")];
  // The lag counts only the topics that the caller may consume.
  facts.push(group.topics.length ? `lag ${count(group.lag)}` : "no topic that you may see");
  const isIncomplete = group.partitions.some((position) => position.problem);
  const members = group.assignments.length ? membersTable(group.assignments) : empty("No consumer is connected.");
  return [
    muted(facts.join(" · ")),
    group.behind_retention && problem(sentence(BEHIND_RETENTION), "The partitions that lost them are marked below"),
    group.problem && problem(isIncomplete ? `The lag is incomplete: ${group.problem}` : sentence(group.problem)),
    card(row(element("h2", {}, "Members")), members),
    ...group.topics.map(({ name, lag }) => {
      const positions = group.partitions.filter((position) => position.topic === name);
      const heading = row(element("h2", {}, link(topicLink(name), name)), muted(`lag ${count(lag)}`));
      return card(heading, positionsTable(positions, group.assignments));
    }),
  ];
}

/** @param {Member[]} members */
function membersTable(members) {
  const rows = members.map(({ member, instance, client_id, host, protocol, topics }) => [
    visible(instance ?? client_id),
    muted(visible(member)),
    visible(host),
    protocol,
    element(
      "div",
      {},
      ...topics.map(({ name, partitions }) => element("p", {}, `${name}: ${numberRanges(partitions)}`)),
    ),
  ]);
  return table([["Client"], ["Member id", "wide"], ["Host", "wide"], ["Protocol", "wide"], ["Partitions"]], rows);
}

/**
 * @param {Position[]} positions
 * @param {Member[]} members
 */
function positionsTable(positions, members) {
  const clients = new Map(members.map(({ member, instance, client_id }) => [member, instance ?? client_id]));
  const most = Number(positions.reduce((most, { lag }) => max(most, lag), 1n));
  const rows = positions.map((position) => {
    const { topic, partition, offset, lowest_offset, next_offset, lag, member, updated } = position;
    const href = logLink(partition ? `${topic}~${partition}` : topic, { offset: max(offset ?? 0n, lowest_offset) });
    const lost = position.behind_retention && `${counted(lowest_offset - (offset ?? 0n), "unread offset")} removed`;
    const trouble = position.problem ?? lost;
    return [
      element("div", {}, `${partition}`, trouble && element("p", { class: "bad" }, trouble)),
      offset === null ? muted("none") : link(href, `${offset}`),
      position.problem ? "–" : `${next_offset}`,
      position.problem ? "–" : count(lag),
      element("progress", { value: `${Number(lag) / most}`, "aria-hidden": "true" }),
      member ? visible(clients.get(member) ?? member) : muted("–"),
      updated ? time(updated) : muted("–"),
    ];
  });
  return table(
    [
      ["Partition"],
      ["Offset", "number"],
      ["End", "number"],
      ["Lag", "number"],
      ["", "bar wide"],
      ["Client", "wide"],
      ["Committed", "short wide"],
    ],
    rows,
  );
}

/**
 * Members outlive a listener that was stopped, so they may have to be removed.
 * @param {Group} group
 */
function forceOption({ members }) {
  if (!members) return [];
  return [
    problem(`The group has ${counted(members, "member")}`, "Stop its consumers first, or they would undo the change"),
    checkbox("Force: its consumers are gone for good", { name: "force" }),
  ];
}

/**
 * @param {Group} group
 * @param {() => Promise<Group>} read
 */
function resetGroup(group, read) {
  /**
   * Where the preview has moved the group. A time such as `1h` or `10:30` may mean another place a moment later.
   * @type {Promise<string>}
   */
  let target;
  /** @type {(values: Record<string, string>, dry_run: boolean) => Promise<Plan>} */
  const reset = async ({ topic, force }, dry_run) => {
    const body = { topic, to: await target, dry_run, force: Boolean(force) };
    return request(`v1/${groupPath(group.name)}/reset`, { method: "POST", body, isRead: dry_run });
  };
  const when = field("Time", { name: "time", value: "1h", placeholder: "1h, yesterday 22:00, 2026-12-19 10:00" });
  const preview = element("div", { class: "stack preview" });
  const content = [
    choice(
      "Topic",
      { name: "topic" },
      group.may_reset.map((name) => [name, name]),
    ),
    choice("Continue at", { name: "to" }, [
      ["start", "the oldest record"],
      ["end", "the end, and skip all records"],
      ["time", "a time"],
    ]),
    when,
    preview,
    ...forceOption(group),
  ];
  const { form, signal } = ask(`Reset ${visible(group.name)}`, content, ["Reset", "danger"], async (values) => {
    await reset(values, false);
    return groupLink(group.name);
  });
  let nPreviews = 0;
  const showPreview = async () => {
    const values = valuesOf(form);
    const number = ++nPreviews;
    when.hidden = values.to !== "time";
    target = when.hidden ? Promise.resolve(values.to) : timeOf(values.time, signal).then((time) => time.offset);
    const views = await Promise.all([reset(values, true), read()]).then(
      ([plan, now]) => movesView(plan, now),
      (error) => [errorView(error)],
    );
    if (number === nPreviews) show(preview, ...views);
  };
  form.addEventListener("input", showPreview);
  showPreview();
}

/**
 * @param {Plan} plan
 * @param {Group} group
 */
function movesView({ topic, partitions }, group) {
  const sum = (/** @type {{lag: bigint}[]} */ parts) => parts.reduce((total, { lag }) => total + lag, 0n);
  const others = group.topics.filter(({ name }) => name !== topic);
  const total = count(sum(partitions) + sum(others));
  const elsewhere = others.length > 1 ? "its other topics" : others[0]?.name;
  const shares = elsewhere ? `: ${count(sum(partitions))} in ${topic}, and ${count(sum(others))} in ${elsewhere}` : "";
  const rows = partitions.map(({ partition, previous_offset, offset, lag }) => {
    return [`${partition}`, `${previous_offset ?? "none"}`, `${offset}`, count(lag)];
  });
  return [
    element("p", { role: "status" }, `The group will have a lag of ${total}${shares}.`),
    table([["Partition"], ["Offset now", "number"], ["New offset", "number"], ["Lag", "number"]], rows),
  ];
}

/** @param {Group} group */
function deleteGroup(group) {
  const warning = element("p", {}, "Its offsets in all topics can't be restored. The records stay.");
  const content = [warning, ...forceOption(group), nameCheck(group.name)];
  ask(`Delete ${visible(group.name)}`, content, ["Delete", "danger"], async ({ force }) => {
    await request(`v1/${groupPath(group.name)}`, { method: "DELETE", query: { force: Boolean(force) } });
    return groupsLink();
  });
}
