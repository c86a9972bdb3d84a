// The view of one log, which is a partition of a topic or the default log: its records, cursors and settings.

import { DEFAULT_LOG, errorView, logPath, nRecordsOf, request, statusOf, unitOf } from "./api.js";
import { appendToLog } from "./append.js";
import { SETTINGS, settingText, waitingText } from "./dialogs.js";
import { button, card, element, empty, muted, problem, row, table } from "./dom.js";
import { count, counted, size, time, visible } from "./format.js";
import { groupLink, logLink, overviewLink, placeOf, topicLink } from "./links.js";
import { link, polled, tabs, takeAnnounced, trail } from "./parts.js";
import { RecordsView } from "./records.js";

/** @typedef {import("./api.js").Log} Log */
/**
 * @typedef {{name: string, offset: bigint, lag: bigint, note: string, hold: boolean, group: boolean, updated: string}} Cursor
 */

/**
 * @param {string} name
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
export async function logView(name, parameters, signal) {
  /**
   * The log as it was last read, with which a dialog opens.
   * @type {Log}
   */
  let log;
  /** @returns {Promise<Log>} */
  const read = async () => (log = await request(`v1/${logPath(name)}`, { query: { allow_unconfirmed: true }, signal }));
  const linkTo = (/** @type {import("./api.js").Query} */ query) => logLink(name, query);
  const { topic, partition } = placeOf(visible(name));
  const steps = name === DEFAULT_LOG ? [name] : [link(topicLink(topic), topic), `partition ${partition}`];
  const title = trail(link(overviewLink(), "Topics"), ...steps);
  const announced = takeAnnounced();
  try {
    log = await read();
  } catch (error) {
    // A producer may append to a log that it can't read.
    const mayAppend = statusOf(error) === 403 && (await permissionsOn(name, signal)).includes("produce");
    const append = mayAppend && button("Append", () => appendToLog({ name }), "primary");
    return [row(title, append), ...announced, errorView(error)];
  }
  const source = { name, partitions: [log], refresh: async () => [await read()], link: linkTo };
  const settings = () =>
    name === DEFAULT_LOG
      ? card(empty("The default log has the settings of the server's flags."))
      : card(
          polled(element("div", {}, settingsTable(log)), signal, async () => [settingsTable(await read())]),
          log.permissions.includes("admin") &&
            row(link(topicLink(topic, { tab: "settings" }), "Change them for the topic")),
        );
  const views = {
    Records: () => new RecordsView(source, parameters, signal).element,
    Cursors: !log.cursors_denied && (() => cursorsView(log, signal)),
    Settings: settings,
  };
  const append = log.permissions.includes("produce") && button("Append", () => appendToLog(log), "primary");
  return [
    row(title, append),
    polled(element("div", { class: "stack" }, ...summaryOf(log)), signal, async () => summaryOf(await read())),
    ...announced,
    ...tabs(views, parameters, linkTo),
  ];
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 */
async function permissionsOn(name, signal) {
  /** @type {{logs: {name: string, permissions: string[]}[]}} */
  const { logs } = await request("v1/logs", { query: { contains: name }, signal });
  return logs.find((log) => log.name === name)?.permissions ?? [];
}

/** @param {Log} log */
function summaryOf(log) {
  const { lowest_offset: lowest, next_offset: next, bytes, segments, refusal, damaged } = log;
  const offsets = next > lowest ? `offsets ${lowest} to ${next - 1n}` : `next offset ${next}`;
  // A copy of Kafka has gaps without compaction.
  const gaps = log.settings.compact
    ? `compaction or repair has removed ${counted(log.removed ?? 0, "record")}`
    : `${counted(log.removed ?? 0, "offset")} without a record`;
  const removed = log.removed ? ` (${gaps})` : "";
  const records = counted(nRecordsOf(log), unitOf(log)) + removed;
  const saved = log.saved_bytes ? ` (packing saves ${size(log.saved_bytes)})` : "";
  const heldBack = log.append_offset > next ? [`append offset ${log.append_offset}`] : [];
  const evicted = log.first_local_offset ? [`on disk from offset ${log.first_local_offset}`] : [];
  const facts = [records, offsets, ...evicted, ...heldBack, size(bytes) + saved, counted(segments, "segment")];
  const damage =
    damaged > 0 && problem(`The log has ${counted(damaged, "damaged place")}`, "`proglog verify` lists them");
  return [
    muted(facts.join(" · ")),
    refusal ? problem(`Appends are rejected: ${refusal.detail}`, refusal.hint) : damage,
  ];
}

/**
 * @param {import("./api.js").Partition} log
 * @param {AbortSignal} signal
 */
export function cursorsView({ name: log, log_id }, signal) {
  const cells = (/** @type {Cursor} */ { name, offset, lag, note, hold, group, updated }) => [
    element(
      "span",
      {},
      group ? link(groupLink(name), visible(name)) : visible(name),
      hold && muted(" (holds its records)"),
    ),
    link(logLink(log, { offset }), `${offset}`),
    count(lag),
    time(updated),
    visible(note),
  ];
  return polled(card(empty("Loading…")), signal, async () => {
    /** @type {{cursors: Cursor[]}} */
    const { cursors } = await request(`v1/${logPath(log)}/cursors`, { query: { log_id }, signal });
    const command = element("code", {}, "proglog read --cursor NAME");
    if (!cursors.length) return [empty("No cursors. A Kafka group or ", command, " creates one.")];
    return [
      table(
        [["Cursor"], ["Offset", "number"], ["Lag", "number"], ["Updated", "short wide"], ["Note"]],
        cursors.map(cells),
      ),
    ];
  });
}

/** @param {import("./api.js").Access & {compression?: import("./api.js").Compression}} source a log or a topic */
export function settingsTable({ settings, waiting_retention: waiting, compression }) {
  const ofServer = settings.compact ? "no limit while it is compacted, then as the server" : undefined;
  const otherwise = compression?.type === null ? undefined : "as the producers or the server";
  /** @type {Record<string, string | undefined>} */
  const defaults = {
    retain_age: waitingText(waiting, "retain_age") ?? ofServer,
    retain_bytes: waitingText(waiting, "retain_bytes") ?? ofServer,
    compact: "no",
    compress: compression?.codec ? `yes, because its producers use ${compression.codec}` : otherwise,
    compact_min_lag: "0s",
    compact_max_lag: "the default",
  };
  const shown = (/** @type {string} */ name) => {
    const value = settings[name];
    if (typeof value === "boolean") return value ? "yes" : "no";
    return settingText(settings, name) || muted(defaults[name] ?? "as the server");
  };
  return table(
    [["Setting"], ["Value"]],
    SETTINGS.map(([name, label]) => [label, shown(name)]),
  );
}
