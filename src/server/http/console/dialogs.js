// The dialogs that create, configure, empty and delete a topic.

import { eachGroupOf, poll, request, topicPath, unitOf } from "./api.js";
import { ask, nameCheck } from "./ask.js";
import { choice, element, field, muted, problem, show, success } from "./dom.js";
import { count, counted, exactSize, numberRanges, visible } from "./format.js";
import { badInput } from "./input.js";
import { overviewLink, topicLink } from "./links.js";
import { announce, polled } from "./parts.js";

/** @typedef {import("./api.js").Settings} Settings */
/** @typedef {import("./api.js").Topic} Topic */
/** @typedef {{setting: string, description: string, needs_confirmation: boolean}} Removal */

const MAX_NAMED_GROUPS = 10;

/** Each setting with its label, and an example unless it is on or off. */
export const SETTINGS = [
  ["retain_age", "Keep records for", "7d, or unlimited"],
  ["retain_bytes", "Size limit", "10GiB, or unlimited"],
  ["segment_bytes", "Segment size", "64MiB"],
  ["max_record_bytes", "Longest record", "64KiB"],
  ["compact", "Keep only the newest record of each key"],
  ["compress", "Compress"],
  ["compact_min_lag", "Compact no sooner than after", "1h"],
  ["compact_max_lag", "Compact at the latest after", "7d"],
  ["retain_deletes", "Keep delete markers for", "7d, or unlimited"],
];

/**
 * The choices of the settings that are on or off.
 * @type {Record<string, string[][]>}
 */
const SWITCHES = {
  compact: [
    ["", "no"],
    ["true", "yes"],
  ],
  compress: [
    ["", "as the producers or the server"],
    ["true", "yes"],
    ["false", "no"],
  ],
};

/**
 * A setting as it is typed. Only sizes are numbers.
 * @param {Settings} settings
 * @param {string} name
 */
export function settingText(settings, name) {
  const value = settings[name];
  if (name === "compact" && !value) return "";
  return typeof value === "number" ? exactSize(value) : `${value ?? ""}`;
}

/**
 * Describes a retention limit that waits for the end of compaction, if there is one.
 * @param {Settings | undefined} waiting
 * @param {string} name
 */
export const waitingText = (waiting, name) =>
  waiting?.[name] ? `${settingText(waiting, name)} once compaction is off` : undefined;

/**
 * @param {number} nPartitions
 * @param {Settings} settings
 * @param {Settings} [waiting] the limits that wait for the end of compaction
 */
function settingFields(nPartitions, settings, waiting) {
  const least = `${nPartitions}`;
  const partitions = field("Partitions", {
    name: "partitions",
    type: "number",
    required: true,
    min: least,
    value: least,
  });
  const fields = SETTINGS.map(([name, label, example]) =>
    name in SWITCHES
      ? choice(label, { name }, SWITCHES[name], settingText(settings, name))
      : field(label, { name, placeholder: waitingText(waiting, name) ?? example, value: settingText(settings, name) }),
  );
  const note =
    "Where a field is empty, the server's setting applies; but a compacted topic has only its own retention.";
  return [element("div", { class: "pairs" }, partitions, ...fields), element("p", { class: "muted" }, note)];
}

/**
 * @param {Record<string, string>} values
 * @returns {Settings}
 */
function settingsOf(values) {
  const valueOf = (/** @type {string[]} */ [name, label]) => {
    const text = values[name].trim();
    if (name in SWITCHES) return JSON.parse(text || "null");
    // The API would take it for bytes, whereas people often mean gigabytes.
    if (name.endsWith("_bytes") && /^[\d.]+$/.test(text))
      throw badInput(`“${label}” needs a unit, as in ${text} MiB or ${text} GiB`);
    return text || null;
  };
  return Object.fromEntries(SETTINGS.map((setting) => [setting[0], valueOf(setting)]));
}

export function createTopic() {
  const name = field("Name", { name: "name", required: true, pattern: "(?!\\s*\\.{0,2}\\s*$).*" });
  ask("Create a topic", [name, ...settingFields(1, {})], ["Create", "primary"], async (values) => {
    const body = { partitions: Number(values.partitions), ...settingsOf(values) };
    await request(`v1/${topicPath(values.name.trim())}`, { method: "PUT", body });
    return topicLink(values.name.trim());
  });
}

/** @param {Topic} topic */
function configurationOf({ partitions, settings, waiting_retention, kafka_settings: kafka }) {
  const notes = [
    "All partitions get these settings. Partitions can't be removed, and new ones change where a key goes.",
  ];
  if (kafka?.["retention.bytes"] === `${settings.retain_bytes}`)
    notes.push("The size limit is Kafka's, so it is the least that is kept. A new one is the most.");
  return [...settingFields(partitions, settings, waiting_retention), element("p", {}, notes.join(" "))];
}

/**
 * The fields that the user hasn't edited follow what others change while the dialog is open.
 * @param {Topic} topic
 * @param {() => Promise<Topic>} read
 */
export function configureTopic(topic, read) {
  const path = `v1/${topicPath(topic.name)}`;
  const fields = element("div", { class: "stack" }, ...configurationOf(topic));
  const { signal } = ask(`Configure ${topic.name}`, [fields], ["Save", "primary"], async (values) => {
    // Sending the other settings, too, could undo a change that somebody has just made.
    const changed = Object.entries(settingsOf(values)).filter(([key]) =>
      topic.logs.some((log) => values[key] !== settingText(log.settings, key)),
    );
    const grown = Number(values.partitions) === topic.partitions ? undefined : Number(values.partitions);
    const body = { partitions: grown, ...Object.fromEntries(changed) };
    const save = async () => (await request(path, { method: "PATCH", body }), location.hash);

    /** @type {{needs_confirmation: boolean, removals: Removal[]}} */
    const { needs_confirmation, removals } = await request(`${path}/forecast`, { method: "POST", body, isRead: true });
    if (!needs_confirmation) return save();
    return { content: removalViews(removals), action: ["Save and remove", "danger"], submit: save };
  });

  /** @type {Set<EventTarget | null>} */
  const edited = new Set();
  fields.addEventListener("input", ({ target }) => edited.add(target));
  const refresh = async () => {
    const parts = configurationOf((topic = await read()));
    // `show` leaves a control alone if it is given an equal one.
    for (const control of fields.querySelectorAll("[name]")) {
      const selector = `[name=${control.getAttribute("name")}]`;
      if (edited.has(control)) parts[0].querySelector(selector)?.replaceWith(control.cloneNode(true));
    }
    show(fields, ...parts);
  };
  // The view behind the dialog shows an error, and so does saving.
  poll(signal, refresh, () => {});
}

/** @param {Removal[]} removals */
function removalViews(removals) {
  const sentences = removals
    .filter((removal) => removal.needs_confirmation)
    .map(({ setting, description }) => {
      const actor = ["retain_age", "retain_bytes"].includes(setting) ? "Retention" : "Compaction";
      return element("p", { class: "bad" }, `${actor} will remove ${description}.`);
    });
  return [...sentences, element("p", {}, "Nothing was changed yet. Removed records can't be restored.")];
}

/**
 * Names a topic's records, and the groups that read them.
 * @param {Topic} topic
 * @param {AbortSignal} signal
 */
async function lossesOf(topic, signal) {
  const groups = [];
  for await (const { name, lag } of eachGroupOf(topic.name, signal))
    groups.push(`${visible(name)} (lag ${count(lag)})`);
  const named = groups.slice(0, MAX_NAMED_GROUPS);
  if (groups.length > named.length) named.push(`${count(groups.length - named.length)} more`);
  const bound = topic.problem ? "at least " : unitOf(topic) === "record" ? "" : "up to ";
  const records = `${bound}${counted(topic.records, "record")} in ${counted(topic.logs.length, "partition")}`;
  const readers = groups.length
    ? `It is read by ${counted(groups.length, "group")}: ${new Intl.ListFormat("en").format(named)}.`
    : "No group that you may see reads it.";
  return [element("p", { class: "bad" }, `This removes ${records}, for good.`), element("p", {}, readers)];
}

/**
 * Asks before all records of a topic are removed.
 * @param {"Delete" | "Empty"} verb
 * @param {string} name
 * @param {() => Promise<Topic>} read
 * @param {import("./ask.js").Submit} remove
 */
function askToRemove(verb, name, read, remove) {
  const losses = element("div", { class: "stack" }, muted("Loading…"));
  const rest =
    verb === "Delete" ? "Its cursors, and the groups' offsets in it, go too." : "Its settings and groups stay.";
  const content = [losses, element("p", {}, rest), nameCheck(name)];
  const { signal } = ask(`${verb} ${name}`, content, [verb, "danger"], remove);
  polled(losses, signal, async () => lossesOf(await read(), signal));
}

/**
 * @param {string} name
 * @param {() => Promise<Topic>} read
 */
export function deleteTopic(name, read) {
  askToRemove("Delete", name, read, async () => {
    await request(`v1/${topicPath(name)}`, { method: "DELETE" });
    return overviewLink();
  });
}

/**
 * @param {string} name
 * @param {() => Promise<Topic>} read
 */
export function emptyTopic(name, read) {
  askToRemove("Empty", name, read, async () => {
    /** @type {{partitions: {partition: number, lowest_offset: bigint, append_offset: bigint}[]}} */
    const { partitions } = await request(`v1/${topicPath(name)}/truncate`, { method: "POST", body: { before: "end" } });
    const left = partitions.filter((each) => each.lowest_offset < each.append_offset).map((each) => each.partition);
    const which = `${left.length > 1 ? "partitions" : "partition"} ${numberRanges(left)}`;
    const reason =
      "A cursor or an open transaction holds them, or they were appended meanwhile. A partition's page shows both";
    announce([left.length ? problem(`Records are left in ${which}`, reason) : success("The topic was emptied.")]);
    return topicLink(name);
  });
}
