// Every change is made in a dialog, which asks for confirmation.

import { errorView, request, topicPath } from "./api.js";
import { button, choice, element, field, problem, show, success, valuesOf } from "./dom.js";
import { counted, numberRanges, size } from "./format.js";
import { go, overviewLink, topicLink } from "./links.js";
import { announce } from "./parts.js";

/** @typedef {import("./api.js").Topic} Topic */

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
 * Stays open after an error, with all that was typed. Returns its form.
 * @param {string} title
 * @param {HTMLElement[]} content
 * @param {[text: string, style: string]} action
 * @param {(values: Record<string, string>) => Promise<string | void>} submit returns the link to go to, if any
 */
export function ask(title, content, [text, style], submit) {
  const outcome = element("div", { class: "stack" });
  const confirm = element("button", { class: style }, text);
  const buttons = element(
    "div",
    { class: "row end" },
    button("Cancel", () => dialog.close()),
    confirm,
  );
  const form = element("form", { class: "stack" }, element("h2", {}, title), ...content, outcome, buttons);
  /** @type {HTMLDialogElement} */
  const dialog = element("dialog", { "aria-label": title }, form);
  dialog.addEventListener("close", () => dialog.remove());
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    confirm.disabled = true;
    try {
      const next = await submit(valuesOf(form));
      if (next) go(next);
      dialog.close();
    } catch (error) {
      show(outcome, errorView(error));
      confirm.disabled = false;
    }
  });
  document.body.append(dialog);
  dialog.showModal();
  return form;
}

/**
 * A field that accepts only this name.
 * @param {string} name
 */
export function nameCheck(name) {
  const pattern = name.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&");
  return field("Type its name to confirm", { name: "name", required: true, pattern, title: name });
}

/**
 * Describes a retention limit that waits for the end of compaction, if there is one.
 * @param {import("./api.js").Settings[string] | undefined} limit
 */
export function waitingText(limit) {
  return limit ? `${typeof limit === "number" ? size(limit) : limit} once compaction is off` : undefined;
}

/**
 * Says which limits a change of the topic may start or replace.
 * @param {Topic} topic
 */
function retentionWarnings({ settings, waiting_retention: waiting, kafka_settings: kafka }) {
  const warnings = [];
  if (waiting) {
    const age = waiting.retain_age && `older than ${waiting.retain_age}`;
    const bytes = waiting.retain_bytes && `beyond ${size(Number(waiting.retain_bytes))} in a partition`;
    const records = [age, bytes].filter(Boolean).join(" or ");
    warnings.push(`Turning off compaction removes the records ${records}, unless you enter another limit.`);
  }
  if (kafka?.["retention.bytes"] === `${settings.retain_bytes}`) {
    warnings.push("The size limit is Kafka's, so it is the least that is kept. A new one is the most.");
  }
  return warnings.map((text) => element("p", { class: "bad" }, text));
}

/**
 * @param {import("./api.js").Settings} settings
 * @param {import("./api.js").Settings} [waiting] the limits that wait for the end of compaction
 */
function settingFields(settings, waiting) {
  const fields = SETTINGS.map(([name, label, example]) =>
    name in SWITCHES
      ? choice(label, { name }, SWITCHES[name], `${settings[name] ?? ""}`)
      : field(label, { name, placeholder: waitingText(waiting?.[name]) ?? example, value: `${settings[name] ?? ""}` }),
  );
  const note =
    "Where a field is empty, the server's setting applies; but a compacted topic has only its own retention.";
  return [...fields, element("p", { class: "muted" }, note)];
}

/** @param {Record<string, string>} values */
function settingsOf(values) {
  const valueOf = (/** @type {string} */ name) =>
    name in SWITCHES ? JSON.parse(values[name] || "null") : values[name].trim() || null;
  return Object.fromEntries(SETTINGS.map(([name]) => [name, valueOf(name)]));
}

/** @param {number} least */
const partitionsField = (least) =>
  field("Partitions", { name: "partitions", type: "number", required: true, min: `${least}`, value: `${least}` });

export function createTopic() {
  const name = field("Name", { name: "name", required: true, pattern: "(?!\\s*\\.{0,2}\\s*$).*" });
  ask("Create a topic", [name, partitionsField(1), ...settingFields({})], ["Create", "primary"], async (values) => {
    const body = { partitions: Number(values.partitions), ...settingsOf(values) };
    await request(`v1/${topicPath(values.name.trim())}`, { method: "PUT", body });
    return topicLink(values.name.trim());
  });
}

/** @param {Topic} topic */
export function configureTopic(topic) {
  const { name, partitions, settings, logs } = topic;
  const warnings = [
    "All partitions get these settings.",
    "Compaction, or a shorter retention, removes old records for good.",
    "Partitions can't be removed, and new ones change where a key goes.",
  ];
  const content = [
    partitionsField(partitions),
    ...settingFields(settings, topic.waiting_retention),
    ...retentionWarnings(topic),
    element("p", {}, warnings.join(" ")),
  ];
  ask(`Configure ${name}`, content, ["Save", "primary"], async (values) => {
    // Somebody else may have changed the others meanwhile.
    const changed = Object.entries(settingsOf(values)).filter(([key]) =>
      logs.some((log) => values[key] !== `${log.settings[key] ?? ""}`),
    );
    const grown = Number(values.partitions) === partitions ? undefined : Number(values.partitions);
    await request(`v1/${topicPath(name)}`, {
      method: "PATCH",
      body: { partitions: grown, ...Object.fromEntries(changed) },
    });
    return topicLink(name, { tab: "settings" });
  });
}

/** @param {Topic} topic */
export function deleteTopic({ name, logs }) {
  const warning = element(
    "p",
    {},
    `The records and cursors of its ${counted(logs.length, "partition")} can't be restored.`,
  );
  ask(`Delete ${name}`, [warning, nameCheck(name)], ["Delete", "danger"], async () => {
    await request(`v1/${topicPath(name)}`, { method: "DELETE" });
    return overviewLink();
  });
}

/** @param {Topic} topic */
export function emptyTopic({ name, logs }) {
  const warning = `The records of its ${counted(logs.length, "partition")} can't be restored. Its settings and groups stay.`;
  ask(`Empty ${name}`, [element("p", {}, warning), nameCheck(name)], ["Empty", "danger"], async () => {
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
