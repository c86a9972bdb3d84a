// Every change is made in a dialog, which asks for confirmation.

import { errorView } from "./api.js";
import { button, element, field, show, valuesOf } from "./dom.js";
import { go } from "./links.js";

/** @typedef {[text: string, style: string]} Action */
/**
 * Makes the change, and returns the link to go to, if any. Or it returns a further step, which asks once more.
 * @typedef {(values: Record<string, string>) => Promise<Step | string | void>} Submit
 */
/** @typedef {{content: HTMLElement[], action: Action, submit: Submit}} Step */

/** An open dialog has an entry in the browser's history, so that "Back" closes it and stays on the view. */
class Modal {
  #closed = new AbortController();
  #hasEntry = true;
  #isBusy = false;
  /** @type {HTMLDialogElement} */
  #dialog;

  /** Ends when the dialog is closed. */
  signal = this.#closed.signal;

  /**
   * @param {string} title
   * @param {HTMLFormElement} form
   */
  constructor(title, form) {
    const cancel = (/** @type {Event} */ event) => (event.preventDefault(), this.#isBusy || this.close());
    const close = () => (this.#dialog.remove(), this.#closed.abort());
    const leaveEntry = () => {
      this.#hasEntry = false;
      if (!this.#isBusy) this.#dialog.close();
    };
    this.#dialog = document.body.appendChild(element("dialog", { "aria-label": title, cancel, close }, form));
    this.#dialog.showModal();
    history.pushState(null, "");
    addEventListener("popstate", leaveEntry, { signal: this.signal });
  }

  /**
   * A change that was sent can't be cancelled, so nothing closes the dialog until the outcome is known.
   * @param {boolean} isBusy
   */
  setBusy(isBusy) {
    this.#isBusy = isBusy;
    this.#dialog.setAttribute("closedby", isBusy ? "none" : "closerequest");
    for (const control of this.#dialog.querySelectorAll("button")) control.disabled = isBusy;
  }

  /** Leaves the history's entry first, since that would undo a link that is followed meanwhile. */
  async close() {
    if (this.#hasEntry) {
      this.#hasEntry = false;
      history.back();
      await new Promise((resolve) => addEventListener("popstate", resolve, { once: true }));
    }
    this.#dialog.close();
  }
}

/**
 * Stays open after an error, with all that was typed. Only the content scrolls, so errors and buttons stay in sight.
 * Returns the form, and a signal that ends when the dialog is closed.
 * @param {string} title
 * @param {HTMLElement[]} content
 * @param {Action} action
 * @param {Submit} submit
 */
export function ask(title, content, action, submit) {
  const first = { content, action, submit };
  let step = first;
  const body = element("div", { class: "stack body" });
  const outcome = element("div", { class: "stack" });
  const buttons = element("div", { class: "row end" });
  const form = element("form", {}, element("h2", {}, title), body, outcome, buttons);

  // The second half of a double click must not confirm a step that has just appeared.
  const click = (/** @type {Event} */ event) =>
    event instanceof UIEvent && event.detail > 1 && step !== first && event.preventDefault();
  const enter = (/** @type {Step} */ next) => {
    step = next;
    const [text, style] = step.action;
    const edit = step === first ? [] : [button("Edit", () => enter(first))];
    const cancel = button("Cancel", () => modal.close());
    body.replaceChildren(...step.content);
    outcome.replaceChildren();
    buttons.replaceChildren(...edit, cancel, element("button", { class: style, click }, text));
    if (!form.isConnected) return;
    // No button gets the focus, so that a second Enter confirms nothing unread.
    body.tabIndex = -1;
    body.focus();
  };
  enter(first);
  const modal = new Modal(title, form);

  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    modal.setBusy(true);
    try {
      const next = await step.submit(valuesOf(form));
      if (typeof next === "object") return enter(next);
      await modal.close();
      if (next) go(next);
    } catch (error) {
      show(outcome, errorView(error));
    } finally {
      modal.setBusy(false);
    }
  });
  return { form, signal: modal.signal };
}

/**
 * A field that accepts only this name.
 * @param {string} name
 */
export function nameCheck(name) {
  const pattern = name.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&");
  return field("Type its name to confirm", { name: "name", required: true, pattern, title: name });
}
