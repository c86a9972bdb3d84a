// Shows the view that the address names, or asks for a token.

import { errorView, hasToken, setToken } from "./api.js";
import { card, element, field, problem, valuesOf } from "./dom.js";
import { groupView } from "./group.js";
import { groupsPage } from "./groups.js";
import { currentLink } from "./links.js";
import { logView } from "./log.js";
import { overview } from "./overview.js";
import { topicView } from "./topic.js";

const NAMED_VIEWS = new Map(Object.entries({ logs: logView, topics: topicView, groups: groupView }));

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
const signOut = /** @type {HTMLElement} */ (document.getElementById("sign-out"));

/** Ends the requests of the current view. */
let view = new AbortController();

/** @param {string} title */
function begin(title) {
  view.abort();
  view = new AbortController();
  document.title = `${title} · proglog`;
  signOut.hidden = !hasToken();
  return view.signal;
}

/**
 * The focus returns to the control with the same id, so that the keyboard keeps its place.
 * @param {(HTMLElement | false)[]} content
 * @param {string} [focused]
 */
function replace(content, focused = document.activeElement?.id) {
  main.replaceChildren(...content.flatMap((part) => part || []));
  scrollTo(0, 0);
  (document.getElementById(focused ?? "") ?? main).focus({ preventScroll: true });
}

async function navigate() {
  const { kind, name, parameters } = currentLink();
  const namedView = name && NAMED_VIEWS.get(kind);
  const isGroups = kind === "groups";
  const signal = begin(namedView ? name : isGroups ? "Groups" : "Overview");
  document.querySelectorAll("header nav a").forEach((link) => {
    link.ariaCurrent = (link.id === "groups") === isGroups ? "true" : null;
  });
  const content = namedView
    ? await namedView(name, parameters, signal).catch((error) => [errorView(error)])
    : (isGroups ? groupsPage : overview)(parameters, signal);
  if (!signal.aborted) replace(content);
}

function signIn() {
  const rejected = hasToken() && problem("The token is invalid, or has expired");
  setToken(null);
  begin("Sign in");
  document.querySelector("dialog")?.close();
  const form = element(
    "form",
    { class: "stack" },
    element("h1", {}, "Sign in"),
    rejected,
    field("Token", { id: "token", name: "token", type: "password", required: true, pattern: "\\s*[!-~]+\\s*" }),
    element(
      "p",
      { class: "muted" },
      element("code", {}, "proglog token issue"),
      " makes one. It is kept until you close this tab.",
    ),
    element("button", { class: "primary" }, "Sign in"),
  );
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    setToken(valuesOf(form).token.trim());
    navigate();
  });
  replace([element("div", { class: "narrow" }, card(form))], "token");
}

addEventListener("hashchange", navigate);
addEventListener("unauthenticated", signIn);
addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof HTMLElement && event.target.matches("input, textarea, select");
  if (event.key !== "/" || isTyping) return;
  event.preventDefault();
  document.getElementById("search")?.focus();
});
signOut.addEventListener("click", () => (setToken(null), navigate()));
navigate();
