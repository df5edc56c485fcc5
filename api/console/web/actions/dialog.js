// The dialog that all actions share. It shows a form, makes a dry run of the form's values, and then sends the request.

/** @import { Child } from "../lib/dom.js" */
/** @import { Mutation } from "./request.js" */
/** @typedef {Record<string, string | undefined>} Values The form's values by control name. */
/**
 * An action captures its object when the dialog opens, so that the request is about the state that the user saw.
 * @typedef {object} Action
 * @property {string} verb Labels the button that opens the dialog, and the one that confirms it.
 * @property {string} title
 * @property {Child} [context]
 * @property {() => Child} [fields]
 * @property {(values: Values) => Plan | string} plan A string says which input is missing.
 * @property {string} [next] The address to open after the request has been applied.
 */
/**
 * Work that is not a log command has no dry run, and is begun by `start` instead of a mutation.
 * @typedef {{ effect: string, mutation?: Mutation, start?: () => void }} Plan
 */

import { refreshAll } from "../data/cache.js";
import { h } from "../lib/dom.js";
import { invalidate } from "../lib/frame.js";
import { button } from "../ui/widgets.js";
import { outcome } from "./outcome.js";
import { Request } from "./request.js";

/** @type {{ action: Action, text: string, request?: Request, start?: () => void } | undefined} */
let open;

/**
 * @param {Action} action
 * @param {Parameters<typeof h>[1]} [props]
 */
export function actionButton(action, props) {
  const onclick = () => {
    open = { action, text: "" };
    replan({});
  };
  return button(`${action.verb}…`, onclick, props);
}

/**
 * Starts over with a new dry run and a new request id. Rejections are cached under their id, so a new attempt needs both.
 * @param {Values} values
 */
function replan(values) {
  if (!open) return;
  open.request?.discard();
  const plan = open.action.plan(values);
  const { effect, mutation, start } = typeof plan === "string" ? { effect: plan } : plan;
  open.text = effect;
  open.request = mutation && new Request(mutation);
  open.start = start;
  invalidate();
}

function readForm() {
  const data = new FormData(document.querySelector("dialog")?.querySelector("form") ?? undefined);
  replan(Object.fromEntries([...data].map(([name, value]) => [name, String(value)])));
}

/** @param {SubmitEvent} event */
async function submit(event) {
  event.preventDefault();
  if (open?.start) {
    open.start();
    return closeAction();
  }
  const request = open?.request;
  if (request?.state === "blocked" || request?.state === "rejected") return readForm();
  if (request?.state === "applied") return dismiss();
  await request?.send();
  refreshAll();
}

function dismiss() {
  if (open?.request?.state === "applied" && open.action.next) location.hash = open.action.next;
  closeAction();
}

export function closeAction() {
  document.querySelector("dialog")?.close(); // returns the focus to the button that opened it
  open?.request?.discard();
  open = undefined;
  invalidate();
}

/** Makes a newly rendered dialog modal. */
export function showActionDialog() {
  const dialog = document.querySelector("dialog");
  if (dialog && !dialog.open) dialog.showModal();
}

export function actionDialog() {
  if (!open) return undefined;
  const { action, text, request } = open;
  const state = request?.state ?? (open.start ? "ready" : "checking");
  const sent = state === "sending" || state === "interrupted" || state === "applied";
  /** @type {Partial<Record<Request["state"], string>>} */
  const labels = { blocked: "Check again", rejected: "Check again", interrupted: "Retry", applied: "Done" };
  const form = h(
    "form",
    { oninput: readForm, onsubmit: submit },
    h("h2", { id: "action-title" }, action.title),
    action.context && h("p", { class: "muted" }, action.context),
    action.fields && h("fieldset", { disabled: sent }, action.fields()),
    h("div", { role: "status" }, request ? outcome(request, text) : h("p", { class: "outcome muted" }, text)),
    request && h("p", { class: "muted" }, "Request id ", h("code", {}, request.header.requestId)),
    h(
      "div",
      { class: "toolbar" },
      state !== "applied" && button("Close", closeAction),
      // Unlike `disabled`, aria-disabled keeps the focus on the button.
      h(
        "button",
        { class: "primary", "aria-disabled": state === "checking" || state === "sending" },
        labels[state] ?? action.verb,
      ),
    ),
  );
  return h("dialog", { "aria-labelledby": "action-title", oncancel: dismiss }, form);
}

/**
 * @param {string} legend
 * @param {Child} content
 */
export const group = (legend, content) => h("fieldset", { class: "choices" }, h("legend", {}, legend), content);

/**
 * @param {{ type?: string, name: string, value: string, checked?: boolean }} input
 * @param {Child} label
 * @param {Child} [aside]
 */
export function choice({ checked, ...input }, label, aside) {
  const control = h("input", { type: "radio", defaultChecked: checked, ...input });
  return h("label", { key: input.value }, control, h("span", {}, label), h("span", { class: "muted" }, aside));
}

/**
 * @param {string} name
 * @param {string} label
 */
export const textField = (name, label) => h("label", { class: "field" }, label, h("input", { name, autocomplete: "off" }));
