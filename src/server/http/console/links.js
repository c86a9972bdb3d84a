// The whole state of a view is in the fragment of its address, so every link can be shared.

import { DEFAULT_LOG, groupPath, logPath, queryText, topicPath } from "./api.js";

/** @typedef {Record<string, string>} Parameters */
/** @typedef {(name: string, query?: import("./api.js").Query) => string} NamedLink */

/** @param {import("./api.js").Query} query */
export const overviewLink = (query = {}) => `#/${queryText(query)}`;

/** @param {import("./api.js").Query} query */
export const groupsLink = (query = {}) => `#/groups${queryText(query)}`;

/** @type {NamedLink} */
export const logLink = (name, query = {}) => `#/${logPath(name)}${queryText(query)}`;

/**
 * The default log is a topic for Kafka's clients, but has only the routes of a log.
 * @type {NamedLink}
 */
export const topicLink = (name, query = {}) =>
  name === DEFAULT_LOG ? logLink(name, query) : `#/${topicPath(name)}${queryText(query)}`;

/**
 * The topic and the partition that the name of a log stands for.
 * @param {string} log
 */
export function placeOf(log) {
  const [topic, partition = "0"] = log.split("~");
  return { topic, partition };
}

/**
 * What a sentence calls a log.
 * @param {string} log
 */
export function titleOf(log) {
  const { topic, partition } = placeOf(log);
  return log === DEFAULT_LOG ? log : `partition ${partition} of ${topic}`;
}

/** @param {string} name */
export const groupLink = (name) => `#/${groupPath(name)}`;

/** @returns {{kind: string, name: string, parameters: Parameters}} */
export function currentLink() {
  const [, kind = "", encoded = "", query] = location.hash.match(/^#\/*([^/?]*)\/?([^/?]*)[^?]*(.*)/) ?? [];
  // Unlike `decodeURIComponent`, this accepts any text.
  const name = new URLSearchParams(`name=${encoded}`).get("name") ?? "";
  return { kind, name, parameters: Object.fromEntries(new URLSearchParams(query)) };
}

/**
 * Changes the address without showing the view anew.
 * @param {string} link
 */
export const replaceLink = (link) => history.replaceState(null, "", link);

/**
 * Also shows the view anew if it is the current one.
 * @param {string} link
 */
export function go(link) {
  if (location.hash === link) dispatchEvent(new Event("hashchange"));
  else location.hash = link;
}
