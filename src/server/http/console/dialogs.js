// Every change is made in a dialog, which asks for confirmation.

import { errorView, logPath, request } from "./api.js";
import { button, element, field, show, valuesOf } from "./dom.js";
import { headerOf } from "./input.js";
import { go, logLink, overviewLink } from "./links.js";

/** @typedef {import("./api.js").Log} Log */

/** Each setting with its label and an example. */
export const SETTINGS = [
  ["retain_age", "Keep records for", "7d, or unlimited"],
  ["retain_bytes", "Keep at most", "10GiB, or unlimited"],
  ["segment_bytes", "Segment size", "64MiB"],
  ["max_record_bytes", "Longest record", "64KiB"],
];

/**
 * Stays open after an error, with all that was typed.
 * @param {string} title
 * @param {HTMLElement[]} content
 * @param {[text: string, style: string]} action
 * @param {(values: Record<string, string>) => Promise<string>} submit returns the link to go to
 */
function ask(title, content, [text, style], submit) {
  const [outcome, confirm] = [element("div", { class: "stack" }), element("button", { class: style }, text)];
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
      go(await submit(valuesOf(form)));
      dialog.close();
    } catch (error) {
      show(outcome, errorView(error));
      confirm.disabled = false;
    }
  });
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {import("./api.js").Settings} settings */
function settingFields(settings) {
  const fields = SETTINGS.map(([name, label, example]) =>
    field(label, { name, placeholder: example, value: `${settings[name] ?? ""}` }),
  );
  return [...fields, element("p", { class: "muted" }, "Where a field is empty, the server's setting applies.")];
}

/** @param {Record<string, string>} values */
const settingsOf = (values) => Object.fromEntries(SETTINGS.map(([name]) => [name, values[name].trim() || null]));

export function createLog() {
  const name = field("Name", { name: "name", required: true, pattern: "(?!\\.\\.?$).*" });
  ask("Create a log", [name, ...settingFields({})], ["Create", "primary"], async (values) => {
    await request(`v1/${logPath(values.name.trim())}`, { method: "PUT", body: settingsOf(values) });
    return logLink(values.name.trim());
  });
}

/** @param {Log} log */
export function configureLog({ name, log_id, settings }) {
  const warning = element("p", {}, "A shorter retention removes old records at once, and for good.");
  ask(`Configure ${name}`, [...settingFields(settings), warning], ["Save", "primary"], async (values) => {
    // Somebody else may have changed the others meanwhile.
    const changed = Object.entries(settingsOf(values)).filter(([key]) => values[key] !== `${settings[key] ?? ""}`);
    await request(`v1/${logPath(name)}`, { method: "PATCH", query: { log_id }, body: Object.fromEntries(changed) });
    return logLink(name, { tab: "settings" });
  });
}

/** @param {Log} log */
export function deleteLog({ name, log_id }) {
  const warning = element("p", {}, "Its records and cursors can't be restored.");
  const check = field("Type its name to confirm", {
    name: "name",
    required: true,
    pattern: name.replaceAll(".", "\\."),
    title: name,
  });
  ask(`Delete ${name}`, [warning, check], ["Delete", "danger"], async () => {
    await request(`v1/${logPath(name)}`, { method: "DELETE", query: { log_id } });
    return overviewLink();
  });
}

/**
 * @param {string} name
 * @param {string} [log_id]
 */
export function appendRecord(name, log_id) {
  const content = [
    field("Value", { name: "text", rows: "6" }, "textarea"),
    field("Key (optional)", { name: "key" }),
    field("Headers (optional), one NAME=VALUE a line", { name: "headers", rows: "2" }, "textarea"),
  ];
  ask(`Append to ${name}`, content, ["Append", "primary"], async ({ text, key, headers }) => {
    const lines = headers.split("\n").filter((line) => line.trim());
    const record = { text, key: key || undefined, headers: lines.map(headerOf) };
    const appended = await request(`v1/${logPath(name)}/records`, {
      method: "POST",
      query: { log_id },
      body: { records: [record] },
    });
    return logLink(name, { appended: appended.first_offset });
  });
}
