// Builds elements. Strings only ever become text nodes or attributes, never markup.

/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {Record<string, string | boolean | undefined | ((event: Event) => unknown)>} Attributes */

/** A browser reads a download's address some time after the click. */
const DOWNLOAD_MS = 60_000;

/**
 * A function among the attributes listens for the event of that name.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function element(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") node.addEventListener(name, value);
    else if (typeof value === "string" || value) node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...present(children));
  return node;
}

/** @param {Child[]} children */
const present = (children) => children.flatMap((child) => (child ? [child] : []));

/**
 * Replaces what a node shows. Equal parts stay, and so keep their focus, selection and listeners.
 * @param {Element} node
 * @param {Child[]} children
 */
export function show(node, ...children) {
  const next = present(children).map((child) => (typeof child === "string" ? new Text(child) : child));
  [...node.childNodes].slice(next.length).forEach((old) => old.remove());
  next.forEach((child, index) => {
    const old = node.childNodes[index];
    if (!old) node.append(child);
    else if (!(old instanceof Element && old.cloneNode().isEqualNode(child.cloneNode()))) {
      if (!old.isEqualNode(child)) old.replaceWith(child);
    } else show(old, ...child.childNodes);
  });
}

/** @param {string} text */
export const muted = (text) => element("span", { class: "muted" }, text);

/** @param {Child[]} children */
export const success = (...children) => element("p", { class: "good", role: "status" }, ...children);

/** @param {Child[]} children */
export const row = (...children) => element("div", { class: "row" }, ...children);

/** @param {Child[]} children */
export const card = (...children) => element("section", { class: "card" }, ...children);

/** @param {Child[]} children */
export const empty = (...children) => element("p", { class: "empty" }, ...children);

/**
 * @param {string} text
 * @param {() => unknown} click
 * @param {string} [style]
 */
export const button = (text, click, style) => element("button", { type: "button", class: style, click }, text);

/**
 * @param {string} label
 * @param {Attributes} attributes
 * @param {"input" | "textarea"} tag
 */
export function field(label, attributes, tag = "input") {
  const input = element(tag, { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
  return element("label", {}, element("span", {}, label), input);
}

/**
 * @param {string} label
 * @param {Attributes} attributes
 */
export const checkbox = (label, attributes) =>
  element("label", { class: "option" }, element("input", { type: "checkbox", ...attributes }), label);

/**
 * @param {string} label
 * @param {Attributes} attributes
 * @param {string[][]} options each a value and its text
 * @param {string} [chosen]
 */
export function choice(label, attributes, options, chosen) {
  const items = options.map(([value, text]) => element("option", { value, selected: value === chosen }, text));
  return element("label", {}, element("span", {}, label), element("select", attributes, ...items));
}

/**
 * @param {HTMLFormElement} form
 * @returns {Record<string, string>}
 */
export const valuesOf = (form) =>
  Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, `${value}`]));

/**
 * @param {string} what
 * @param {string} [hint]
 */
export function problem(what, hint) {
  return element(
    "div",
    { class: "problem", role: "alert" },
    element("p", {}, what),
    hint && element("p", { class: "muted" }, hint),
  );
}

/**
 * Lets the browser save a file.
 * @param {string} name
 * @param {BlobPart[]} parts
 */
export function save(name, parts) {
  const href = URL.createObjectURL(new Blob(parts));
  element("a", { href, download: name }).click();
  setTimeout(URL.revokeObjectURL, DOWNLOAD_MS, href);
}

/**
 * @param {[title: Child, style?: string, order?: string][]} columns `order` is that of a sorted column
 * @param {Child[][]} rows
 */
export function table(columns, rows) {
  const titles = columns.map(([title, style, order]) =>
    element("th", { class: style, scope: "col", "aria-sort": order }, title),
  );
  const cells = (/** @type {Child[]} */ values) =>
    values.map((value, index) => element("td", { class: columns[index][1] }, value));
  const body = element("tbody", {}, ...rows.map((values) => element("tr", {}, ...cells(values))));
  return element(
    "div",
    { class: "scroll" },
    element("table", {}, element("thead", {}, element("tr", {}, ...titles)), body),
  );
}
