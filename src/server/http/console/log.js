// The view of one log: its records, cursors and settings.

import { errorView, logPath, poll, request, statusOf } from "./api.js";
import { appendRecord, configureLog, deleteLog, SETTINGS } from "./dialogs.js";
import { button, card, element, empty, muted, problem, row, show, table } from "./dom.js";
import { count, counted, size, time, visible } from "./format.js";
import { logLink, overviewLink } from "./links.js";
import { RecordsView } from "./records.js";

/** @typedef {import("./api.js").Log} Log */
/** @typedef {{name: string, offset: bigint, lag: bigint, note: string, hold: boolean, updated: string}} Cursor */

const TABS = ["Records", "Cursors", "Settings"];

/**
 * @param {string} name
 * @param {import("./links.js").Parameters} parameters
 * @param {AbortSignal} signal
 */
export async function logView(name, parameters, signal) {
  const read = () => request(`v1/${logPath(name)}`, { query: { allow_unconfirmed: true }, signal });
  const title = element("h1", {}, element("a", { href: overviewLink() }, "Logs"), muted(" / "), visible(name));
  const appended =
    /^\d+$/.test(parameters.appended) &&
    element("p", { class: "good", role: "status" }, `Appended at offset ${parameters.appended}.`);
  /** @type {Log} */
  let log;
  try {
    log = await read();
  } catch (error) {
    // A producer may append to a log that it can't read.
    const mayAppend = statusOf(error) === 403 && (await permissionsOn(name, signal)).includes("produce");
    return [row(title, mayAppend && button("Append", () => appendRecord(name), "primary")), appended, errorView(error)];
  }
  const summary = element("div", { class: "stack" });
  poll(
    signal,
    async () => show(summary, ...summaryOf(await read())),
    (error) => show(summary, errorView(error)),
  );
  show(summary, ...summaryOf(log));
  const tab = TABS.find((each) => each.toLowerCase() === parameters.tab) ?? TABS[0];
  const tabs = TABS.map((each, index) => {
    const href = logLink(name, { tab: index > 0 && each.toLowerCase() });
    return element("a", { id: `tab-${index}`, href, "aria-current": each === tab && "page" }, each);
  });
  const views = [
    () => new RecordsView(log, parameters, signal).element,
    () => cursorsView(log, signal),
    () => settingsView(log),
  ];
  const append =
    log.permissions.includes("produce") && button("Append", () => appendRecord(name, log.log_id), "primary");
  return [
    row(title, append),
    summary,
    appended,
    element("nav", { class: "tabs" }, ...tabs),
    views[TABS.indexOf(tab)](),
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
function summaryOf({ lowest_offset: lowest, next_offset: next, bytes, segments, refusal, damaged }) {
  const offsets = next > lowest ? `offsets ${lowest} to ${next - 1n}` : `next offset ${next}`;
  const facts = [counted(next - lowest, "record"), offsets, size(bytes), counted(segments, "segment")];
  const damage =
    damaged > 0 && problem(`The log has ${counted(damaged, "damaged place")}`, "`proglog verify` lists them");
  return [
    muted(facts.join(" · ")),
    refusal ? problem(`Appends are rejected: ${refusal.detail}`, refusal.hint) : damage,
  ];
}

/**
 * @param {Log} log
 * @param {AbortSignal} signal
 */
function cursorsView({ name: log, log_id }, signal) {
  const view = card(empty("Loading…"));
  const cells = (/** @type {Cursor} */ { name, offset, lag, note, hold, updated }) => [
    element("span", {}, visible(name), hold && muted(" (holds its records)")),
    element("a", { href: logLink(log, { offset }) }, `${offset}`),
    count(lag),
    time(updated),
    visible(note),
  ];
  const refresh = async () => {
    /** @type {{cursors: Cursor[]}} */
    const { cursors } = await request(`v1/${logPath(log)}/cursors`, { query: { log_id }, signal });
    const none = empty(
      "No cursors. A Kafka group or ",
      element("code", {}, "proglog read --cursor NAME"),
      " creates one.",
    );
    const list = table(
      [["Cursor"], ["Offset", "number"], ["Lag", "number"], ["Updated", "short wide"], ["Note"]],
      cursors.map(cells),
    );
    show(view, cursors.length ? list : none);
  };
  poll(signal, refresh, (error) => show(view, errorView(error)));
  return view;
}

/** @param {Log} log */
function settingsView(log) {
  if (log.name === "@default") return card(empty("The default log has the settings of the server's flags."));
  const shown = (/** @type {string | number | null} */ value) =>
    typeof value === "number" ? size(value) : (value ?? muted("as the server"));
  const rows = SETTINGS.map(([name, label]) => [label, shown(log.settings[name])]);
  const actions = row(
    button("Configure", () => configureLog(log)),
    button("Delete log", () => deleteLog(log), "danger"),
  );
  return card(table([["Setting"], ["Value"]], rows), log.permissions.includes("admin") && actions);
}
