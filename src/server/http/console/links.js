// The whole state of a view is in the fragment of its address, so every link can be shared.

import { logPath, queryText } from "./api.js";

/** @typedef {Record<string, string>} Parameters */

/** @param {import("./api.js").Query} query */
export const overviewLink = (query = {}) => `#/${queryText(query)}`;

/**
 * @param {string} name
 * @param {import("./api.js").Query} query
 */
export const logLink = (name, query = {}) => `#/${logPath(name)}${queryText(query)}`;

/** @returns {{log: string | undefined, parameters: Parameters}} */
export function currentLink() {
  const url = new URL(location.hash.replace(/^#\/*/, "/"), location.origin);
  const log = new URLSearchParams(`log=${url.pathname.match(/^\/logs\/([^/]+)/)?.[1] ?? ""}`).get("log");
  return { log: log || undefined, parameters: Object.fromEntries(url.searchParams) };
}

/**
 * Also shows the view anew if it is the current one.
 * @param {string} link
 */
export function go(link) {
  if (location.hash === link) dispatchEvent(new Event("hashchange"));
  else location.hash = link;
}
