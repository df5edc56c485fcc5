// The dialog that all actions share. It shows a form, makes a dry run of the form's values, and then sends the request.

/** @import { Child } from "../lib/dom.js" */
/** @import { TablePicker } from "../ui/picker.js" */
/** @import { Mutation } from "./request.js" */
/** @typedef {{ picker?: TablePicker }} Form What lasts for as long as the dialog is open. */
/** @typedef {Record<string, string | undefined>} Values The form's values by control name. */
/**
 * An action captures its object when the dialog opens, so that the request is about the state that the user saw.
 * @typedef {object} Action
 * @property {object | null} subject The part of a response that the page shows, or null if the action creates its object.
 * @property {string} verb Labels the button that opens the dialog, and the one that confirms it.
 * @property {string} title Identifies the action on its page.
 * @property {Child} [context]
 * @property {(form: Form) => Child} [fields]
 * @property {(values: Values, form: Form) => Plan | string} plan A string says which input is missing.
 * @property {string} [next] The address to open after the request has been applied.
 */
/**
 * Work that is not a log command has no dry run, and is begun by `start` instead of a mutation.
 * @typedef {{ effect: string, mutation?: Mutation, start?: (seenIndex: string) => void }} Plan
 */

import { refreshAll } from "../data/cache.js";
import { seenIndex } from "../data/seen.js";
import { h } from "../lib/dom.js";
import { invalidate } from "../lib/frame.js";
import { button } from "../ui/widgets.js";
import { outcome } from "./outcome.js";
import { Request } from "./request.js";

/** @typedef {Action & { seenIndex: string }} Offer */

/** @type {{ action: Offer, form: Form, text: string, request?: Request, start?: Plan["start"] } | undefined} */
let open;
/** @type {Map<string, Offer>} The actions of the page as it is shown now, by title. */
const offers = new Map();

/** Precedes each rendering of the page. */
export const forgetOffers = () => offers.clear();

/**
 * @param {Action} action
 * @param {Parameters<typeof h>[1]} [props]
 */
export function actionButton(action, props) {
  const offer = { ...action, seenIndex: action.subject ? seenIndex(action.subject) : "0" };
  offers.set(action.title, offer);
  const onclick = () => {
    open = { action: offer, form: {}, text: "" };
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
  const plan = open.action.plan(values, open.form);
  const { effect, mutation, start } = typeof plan === "string" ? { effect: plan } : plan;
  open.text = effect;
  open.request = mutation && new Request(mutation, open.action.seenIndex);
  open.start = start;
  invalidate();
}

function readForm() {
  const data = new FormData(document.querySelector("dialog")?.querySelector("form") ?? undefined);
  replan(Object.fromEntries([...data].map(([name, value]) => [name, String(value)])));
}

/** Starts over from what the page shows now, which the dialog then shows too. */
function checkAgain() {
  if (!open) return;
  const gone = { ...open.action, context: undefined, fields: undefined, plan: () => "The page no longer offers this action." };
  open.action = offers.get(open.action.title) ?? gone;
  readForm();
}

/** @param {SubmitEvent} event */
async function submit(event) {
  event.preventDefault();
  if (open?.start) {
    open.start(open.action.seenIndex);
    return closeAction();
  }
  const request = open?.request;
  if (request?.state === "blocked" || request?.state === "rejected") return checkAgain();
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
    action.fields && h("fieldset", { disabled: sent }, action.fields(open.form)),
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
