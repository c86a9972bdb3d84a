// Shows the text of a decoded record's schema. It comes from the registry, or without one from the topic `_schemas`, so
// the server decides who may see it.

import { ApiError, errorView, logPath, request, statusOf } from "./api.js";
import { button, element, muted } from "./dom.js";
import { visible } from "./format.js";
import { readableLogs, SCHEMAS_TOPIC } from "./schemas.js";
import { valueView } from "./value.js";

/** @typedef {{subject: string, version: number}} Version */
/** @typedef {{schema: string, references?: Version[]}} Registered */

/**
 * A button that makes way for the schema's text, and for such buttons for the schemas that it references.
 * @param {Version} version
 */
export function schemaButton(version) {
  const outcome = element("div", { class: "stack" });
  const control = button("Show schema", async () => {
    control.disabled = true;
    try {
      const { schema, references } = await fetchSchema(version);
      const referenced = (references ?? []).map((reference) => referenceView(reference, version));
      outcome.replaceChildren(...valueView({ text: schema }), ...referenced);
    } catch (error) {
      control.disabled = false;
      outcome.replaceChildren(control, errorView(error));
    }
  });
  outcome.append(control);
  return outcome;
}

/**
 * @param {Version} reference
 * @param {Version} user whose context applies, unless the reference names one
 */
function referenceView({ subject, version }, user) {
  const context = subject.startsWith(":.") ? "" : (user.subject.match(/^:\.[^:]*:/)?.[0] ?? "");
  const title = muted(visible(`References ${subject}, version ${version}`));
  return element("div", { class: "stack" }, title, schemaButton({ subject: context + subject, version }));
}

/**
 * @param {Version} version
 * @returns {Promise<Registered>}
 */
async function fetchSchema({ subject, version }) {
  try {
    const path = `subjects/${encodeURIComponent(subject)}/versions/${encodeURIComponent(version)}`;
    return await request(path, { query: { deleted: true } });
  } catch (error) {
    if (statusOf(error) !== 404) throw error;
    return await readFromTopic({ subject, version });
  }
}

/**
 * @param {Version} version
 * @returns {Promise<Registered>}
 */
async function readFromTopic({ subject, version }) {
  const detail = `no registry on this server has version ${version} of ${subject}`;
  if (!(await readableLogs(SCHEMAS_TOPIC)).length)
    throw new ApiError(403, { detail, hint: `with the permission consume on ${SCHEMAS_TOPIC}, it is read from there` });

  // The newest record of that version counts. A delete marker doesn't, since records may still need the schema.
  const filter = { key: JSON.stringify({ keytype: "SCHEMA", subject, version }), match_json: true };
  let newest, offset;
  do {
    /** @type {import("./api.js").Page} */
    const page = await request(`v1/${logPath(SCHEMAS_TOPIC)}/records`, { query: { ...filter, offset } });
    newest = page.records.findLast((record) => record.text)?.text ?? newest;
    offset = page.more && `${page.next_offset}:${page.end_offset}`;
  } while (offset);
  if (!newest) throw new ApiError(404, { detail: `${detail}, and it isn't in ${SCHEMAS_TOPIC}` });
  return JSON.parse(newest);
}
