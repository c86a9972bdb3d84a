// The form that asks for a user's name and password, or for a token.

import { setLogin } from "./api.js";
import { card, element, field, problem, valuesOf } from "./dom.js";

/**
 * The value of the header `Authorization`. A token needs no name.
 * @param {string} user
 * @param {string} secret
 */
function authorization(user, secret) {
  if (!user && /^[!-~]+$/.test(secret.trim())) return `Bearer ${secret.trim()}`;
  const bytes = new TextEncoder().encode(`${user}:${secret}`);
  return `Basic ${btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""))}`;
}

/**
 * @param {boolean} wasRejected whether the server has rejected the last login
 * @param {() => unknown} proceed is called once the new login is stored
 */
export function loginView(wasRejected, proceed) {
  const secret = { id: "secret", name: "secret", type: "password", required: true, autocomplete: "current-password" };
  const form = element(
    "form",
    { class: "stack" },
    element("h1", {}, "Sign in"),
    wasRejected && problem("The name, password or token is invalid, or has expired"),
    field("User name", { id: "user", name: "user", autocomplete: "username" }),
    field("Password or token", secret),
    element("p", { class: "muted" }, "A token needs no user name. You stay signed in until you close this tab."),
    element("button", { class: "primary" }, "Sign in"),
  );
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const values = valuesOf(form);
    setLogin(authorization(values.user.trim(), values.secret));
    proceed();
  });
  return element("div", { class: "narrow" }, card(form));
}
