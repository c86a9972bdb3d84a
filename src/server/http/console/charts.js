// Live charts of this server's appends, latency and disk, from its metrics.

import { poll, request, statusOf } from "./api.js";
import { element, muted, show } from "./dom.js";
import { duration, rate, size } from "./format.js";

/** @typedef {Map<string, number>} Sample */

const N_POINTS = 30;
const RECORDS = "proglog_server_append_records_total";
const LATENCY = "proglog_append_duration_seconds_bucket ";

/** These cover all logs at once. The series of each log would cost the server and the network far more. */
const METRICS = [RECORDS, "proglog_append_duration_seconds", "proglog_disk_free_bytes", "proglog_disk_used_ratio"];
const PATH = `metrics?${METRICS.map((name) => `name[]=${name}`).join("&")}`;

/**
 * A bucket's name ends in its bound.
 * @param {string} text
 * @returns {Sample}
 */
function parse(text) {
  const sample = new Map([["time", performance.now() / 1000]]);
  for (const [, name, labels = "", value] of text.matchAll(/^(\w+)(\{.*\})? (\S+)$/gm)) {
    const bound = labels.match(/\ble="([^"]+)"/)?.[1];
    sample.set(bound ? `${name} ${bound}` : name, Number(value));
  }
  return sample;
}

/**
 * The bound of the bucket with the 99th percentile; `undefined` without an append.
 * @param {Sample} sample
 * @param {(name: string) => number} increase
 */
function percentile(sample, increase) {
  const total = increase(`${LATENCY}+Inf`);
  const bucket = [...sample.keys()].find((name) => name.startsWith(LATENCY) && increase(name) >= 0.99 * total);
  return total && bucket ? Number(bucket.slice(LATENCY.length).replace("Inf", "Infinity")) : undefined;
}

/**
 * Up to the last minute, scaled from zero.
 * @param {number[]} values
 */
function chart(values) {
  const shape = (/** @type {string} */ tag, /** @type {Record<string, string>} */ attributes) => {
    const node = document.createElementNS("http://www.w3.org/2000/svg", tag);
    Object.entries(attributes).forEach(([name, value]) => node.setAttribute(name, value));
    return node;
  };
  const top = Math.max(...values.filter(Number.isFinite)) || 1;
  const points = values.map((value, index) => `${index / (values.length - 1)},${1 - Math.min(value / top, 1)}`);
  const svg = shape("svg", { viewBox: "0 0 1 1", preserveAspectRatio: "none", "aria-hidden": "true" });
  svg.append(shape("line", { x2: "1", y1: "1", y2: "1" }));
  if (values.length < 2) return svg;
  svg.append(
    shape("polygon", { points: `0,1 ${points.join(" ")} 1,1` }),
    shape("polyline", { points: points.join(" ") }),
  );
  return svg;
}

/**
 * @param {string} title
 * @param {string} figure
 * @param {Element | false} picture
 */
const tile = (title, figure, picture) =>
  element("section", { class: "card tile" }, muted(title), element("p", { class: "figure" }, figure), picture);

/** @param {Sample} sample */
function diskTile(sample) {
  const free = sample.get("proglog_disk_free_bytes");
  const used = sample.get("proglog_disk_used_ratio");
  if (free === undefined || used === undefined) return false;
  const bar = element("progress", { value: `${used}`, "aria-label": "Disk in use" });
  return tile(`Disk, ${Math.ceil(used * 100)} % in use`, `${size(free)} free`, bar);
}

/**
 * Shows nothing to a caller without the permission `metrics`.
 * @param {AbortSignal} view
 */
export function chartsView(view) {
  const [tiles, denied] = [element("div", { class: "tiles", hidden: true }), new AbortController()];
  const signal = AbortSignal.any([view, denied.signal]);
  /** @type {{rate: number, latency: number | undefined}[]} */
  let points = [];
  /** @type {Sample | undefined} */
  let last;
  const refresh = async () => {
    const [sample, before] = [parse(await request(PATH, { signal })), last];
    // A restart resets the counters.
    const increase = (/** @type {string} */ name) => Math.max((sample.get(name) ?? 0) - (before?.get(name) ?? 0), 0);
    const point = {
      rate: increase(RECORDS) / increase("time"),
      latency: percentile(sample, increase),
    };
    [points, last] = [before ? [...points.slice(1 - N_POINTS), point] : [], sample];
    const latency = points.at(-1)?.latency;
    const latencyText = latency === undefined ? "–" : Number.isFinite(latency) ? `≤ ${duration(latency)}` : "over 10 s";
    tiles.hidden = false;
    show(
      tiles,
      tile("Appended records", before ? rate(point.rate) : "–", chart(points.map((each) => each.rate))),
      tile("Append latency, p99", latencyText, chart(points.map((each) => each.latency ?? 0))),
      diskTile(sample),
    );
  };
  poll(signal, refresh, (error) => {
    [tiles.hidden, last] = [true, undefined];
    if (statusOf(error) === 403) denied.abort();
  });
  return tiles;
}
