// Shows the view that the address names, or asks for a login.

import { errorView, hasLogin, setLogin } from "./api.js";
import { groupView } from "./group.js";
import { groupsPage } from "./groups.js";
import { currentLink } from "./links.js";
import { logView } from "./log.js";
import { loginView } from "./login.js";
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
  signOut.hidden = !hasLogin();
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
  const wasRejected = hasLogin();
  setLogin(null);
  begin("Sign in");
  document.querySelector("dialog")?.close();
  replace([loginView(wasRejected, navigate)], "user");
}

addEventListener("hashchange", navigate);
addEventListener("unauthenticated", signIn);
addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof HTMLElement && event.target.matches("input, textarea, select");
  if (event.key !== "/" || isTyping) return;
  event.preventDefault();
  document.getElementById("search")?.focus();
});
signOut.addEventListener("click", () => (setLogin(null), navigate()));
navigate();
