// The records of a log: a page of them, a search, or a live tail.

import { errorView, logPath, request, sleep, statusOf } from "./api.js";
import { button, card, checkbox, element, empty, field, row, show, valuesOf } from "./dom.js";
import { count, counted } from "./format.js";
import { headerOf, patternOf, withZone } from "./input.js";
import { go, logLink } from "./links.js";
import { pageItems } from "./record.js";

/** @typedef {import("./api.js").Page} Page */

const PAGE_RECORDS = 50;
const LIVE_RECORDS = 200;
const LIVE_PAUSE_MS = 250;
const RETRY_MS = 1000;

/**
 * A time needs no `@` here.
 * @param {string} text
 */
const offsetOf = (text) => (/^(start|end|-?\d+|\d*:\d*|@.*)$/.test(text) ? text : `@${text}`);

export class RecordsView {
  #list = element("ol", { class: "records" });
  #notice = element("div", { hidden: true });
  #status = element("p", { class: "muted", role: "status" }, "Loading…");
  #paging = row();

  /**
   * @param {import("./api.js").Log} log
   * @param {import("./links.js").Parameters} parameters
   * @param {AbortSignal} signal
   */
  constructor(log, { text = "", grep = "", key = "", header = "", offset = "", live }, signal) {
    this.log = log;
    this.signal = signal;
    this.filter = { text, grep, key, header };
    this.isSearch = Boolean(text || grep || key || header);
    this.element = card(this.#form(offset, Boolean(live)), this.#list, this.#notice, row(this.#status, this.#paging));
    (live ? this.#tail() : this.#browse(offset)).catch((error) => {
      this.#notify(errorView(error));
      show(this.#status, live ? "Stopped" : "Not complete");
      show(this.#paging, this.#link("Oldest", "start"), this.#link("Newest", ""));
    });
  }

  /**
   * @param {string} offset
   * @param {boolean} isLive
   */
  #form(offset, isLive) {
    const { text, grep, key, header } = this.filter;
    const apply = (/** @type {object} */ more) => {
      const { value, regex, offset, ...others } = valuesOf(form);
      go(logLink(this.log.name, { [regex ? "grep" : "text"]: value, ...others, offset: withZone(offset), ...more }));
    };
    const live = button("Live tail", () => apply({ offset: "", live: !isLive }));
    Object.assign(live, { id: "live", ariaPressed: `${isLive}` });
    /** @type {HTMLFormElement} */
    const form = element(
      "form",
      { class: "search", role: "search", submit: (event) => (event.preventDefault(), apply({})) },
      element(
        "div",
        { class: "with-option" },
        field("Value contains", { id: "search", name: "value", value: grep || text }),
        checkbox("Regex", { name: "regex", checked: Boolean(grep) }),
      ),
      field("Key", { id: "key", name: "key", value: key }),
      field("Header", { id: "header", name: "header", value: header, placeholder: "NAME=VALUE" }),
      field("From offset or time", { id: "offset", name: "offset", value: offset, placeholder: "120, 1h, today" }),
      element("button", { id: "find" }, "Search"),
      live,
    );
    return form;
  }

  /** @param {HTMLElement} [notice] */
  #notify(notice) {
    this.#notice.hidden = !notice;
    show(this.#notice, notice);
  }

  /**
   * @param {string} text
   * @param {string | bigint} offset
   */
  #link(text, offset) {
    return element("a", { class: "button", href: logLink(this.log.name, { ...this.filter, offset }) }, text);
  }

  /**
   * @param {import("./api.js").Query} query
   * @returns {Promise<Page>}
   */
  #read(query) {
    const { name, log_id } = this.log;
    const { text, grep, key, header } = this.filter;
    const wanted = header && headerOf(header);
    // Only the response to a filter says whether its range has more.
    query = {
      grep: grep || patternOf(text) || "^",
      key,
      header: wanted && `${wanted.name}=${wanted.text}`,
      log_id,
      skip_corrupt: true,
      tags: true,
      ...query,
    };
    return request(`v1/${logPath(name)}/records`, { query, signal: this.signal });
  }

  /**
   * A request scans only a part of the log, and returns only so many bytes, so a page may take several.
   * @param {string} start
   */
  async #browse(start) {
    const { lowest_offset: lowest, next_offset: end } = this.log;
    let offset = start.trim() ? offsetOf(start.trim()) : this.isSearch ? "start" : `-${PAGE_RECORDS}`;
    /** @type {bigint[]} */
    const offsets = [];
    let page;
    do {
      page = await this.#read({ offset, limit: PAGE_RECORDS - offsets.length, max_bytes: 4 << 20 });
      this.#list.append(...pageItems(this.log.name, page));
      offsets.push(...page.records.map((record) => record.offset));
      offset = `${page.next_offset}:${page.end_offset ?? ""}`;
      show(this.#status, `Searching: at offset ${page.next_offset} of ${end}…`);
    } while (page.more && page.next_offset < end && offsets.length < PAGE_RECORDS);
    const hasMore = page.next_offset < end;
    if (!this.#list.hasChildNodes()) {
      const nothing = lowest === end ? "This log has no records." : "There is no record from here on.";
      this.#notify(empty(this.isSearch ? "No record matches." : nothing));
    }
    const scope = hasMore ? `before offset ${page.next_offset}` : "up to the end of the log";
    show(
      this.#status,
      this.isSearch
        ? `${counted(offsets.length, "record")} found ${scope}`
        : `${count(offsets.length)} of ${counted((hasMore ? end : page.next_offset) - lowest, "record")}`,
    );
    const first = offsets[0] ?? page.next_offset;
    const hasOlder = !this.isSearch && first > lowest;
    show(
      this.#paging,
      hasOlder && this.#link("Oldest", "start"),
      hasOlder && this.#link("Older", first - lowest > PAGE_RECORDS ? first - BigInt(PAGE_RECORDS) : lowest),
      hasMore && this.#link(this.isSearch ? "Search on" : "Newer", page.more ? offset : page.next_offset),
      hasMore && !this.isSearch && this.#link("Newest", ""),
    );
  }

  /** Long polling, since an event stream can't send a token. It continues through restarts. */
  async #tail() {
    const list = this.#list;
    list.classList.add("live");
    /** @type {import("./api.js").Query} */
    let position = { offset: `-${PAGE_RECORDS}` };
    // After a failure the next request returns at once, to show that the server is back.
    let wait = "";
    while (!this.signal.aborted) {
      try {
        const page = await this.#read({ ...position, wait, limit: LIVE_RECORDS });
        const isAtEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 40;
        list.append(...pageItems(this.log.name, page));
        while (list.childElementCount > LIVE_RECORDS) list.firstElementChild?.remove();
        if (isAtEnd) list.scrollTop = list.scrollHeight;
        const last = page.records.at(-1);
        if (page.next_offset !== position.offset) {
          position = { offset: page.next_offset, previous: last?.offset === page.next_offset - 1n && last.tag };
        }
        // A page may also be full by its bytes. A search that finds little keeps up anyway.
        if (page.records.length >= (this.isSearch ? LIVE_RECORDS : 1)) {
          const offset = await this.#skipTo(page.next_offset);
          if (offset !== page.next_offset) position = { offset };
        }
        this.#notify(list.hasChildNodes() ? undefined : empty("Waiting for records…"));
        show(this.#status, `Live, at offset ${position.offset}`);
        wait = "25s";
        await sleep(page.more ? 0 : LIVE_PAUSE_MS);
      } catch (error) {
        if (![0, 429, 502, 503, 504].includes(statusOf(error) ?? -1)) throw error;
        show(this.#status, element("span", { class: "bad" }, "Reconnecting…"));
        wait = "";
        await sleep(RETRY_MS);
      }
    }
  }

  /**
   * Where a tail continues that has fallen behind. What it leaves out is marked.
   * @param {bigint} offset
   */
  async #skipTo(offset) {
    /** @type {import("./api.js").Log} */
    const { next_offset } = await request(`v1/${logPath(this.log.name)}`, { signal: this.signal });
    const target = next_offset - BigInt(PAGE_RECORDS);
    if (target - offset < LIVE_RECORDS) return offset;
    const link = element(
      "a",
      { href: logLink(this.log.name, { ...this.filter, offset }) },
      counted(target - offset, "offset"),
    );
    this.#list.append(element("li", { class: "empty" }, link, " skipped, to keep up"));
    this.#list.scrollTop = this.#list.scrollHeight;
    return target;
  }
}
