// The form above a list of records. It changes only the address, which has the whole state of the view.

import { button, checkbox, choice, element, field, valuesOf } from "./dom.js";
import { go } from "./links.js";

/**
 * @param {import("./records.js").Source} source
 * @param {import("./links.js").Parameters} parameters
 */
export function searchForm({ partitions, link }, parameters) {
  const { text, grep, regex, invert, ignore_case, key, key_part, header, partition, offset, live } = parameters;
  const apply = (/** @type {import("./api.js").Query} */ more) => {
    const { value, regex, offset, ...others } = valuesOf(form);
    const pattern = value ? { [regex ? "grep" : "text"]: value } : { regex };
    go(link({ ...pattern, ...others, offset: offset.trim(), ...more }));
  };
  const tail = button("Live tail", () => apply({ offset: "", live: !live }));
  Object.assign(tail, { id: "live", ariaPressed: `${Boolean(live)}` });
  const isOne = partitions.length === 1 || partition;
  const numbers = partitions.map((each) => [`${each.partition}`, `${each.partition}`]);
  const change = () => apply({ live });
  /** @type {HTMLFormElement} */
  const form = element(
    "form",
    { class: "search", role: "search", submit: (event) => (event.preventDefault(), apply({})) },
    element(
      "div",
      { class: "with-option" },
      field("Value contains", { id: "search", name: "value", value: grep || text }),
      element(
        "div",
        { class: "options" },
        checkbox("Ignore case", { name: "ignore_case", value: "true", checked: Boolean(ignore_case) }),
        checkbox("Regex", { name: "regex", value: "true", checked: Boolean(grep || regex) }),
        checkbox("Invert", { name: "invert", value: "true", checked: Boolean(invert) }),
      ),
    ),
    element(
      "div",
      { class: "with-option short" },
      field("Key", { id: "key", name: "key", value: key, placeholder: "text or hex:2a" }),
      element(
        "div",
        { class: "options" },
        checkbox("Contains", { name: "key_part", value: "true", checked: Boolean(key_part) }),
      ),
    ),
    field("Header", { id: "header", name: "header", value: header, placeholder: "NAME=VALUE" }),
    partitions.length > 1 &&
      choice("Partition", { id: "partition", name: "partition", change }, [["", "All"], ...numbers], partition),
    field(isOne ? "From offset or time" : "From time", {
      id: "offset",
      name: "offset",
      value: offset,
      placeholder: isOne ? "120, 1h, 10:30" : "1h, 10:30, start",
    }),
    element("button", { id: "find" }, "Search"),
    tail,
  );
  return form;
}
