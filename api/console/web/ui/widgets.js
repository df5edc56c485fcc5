// The building blocks of pages. Green marks what is healthy, blue work in progress, amber a warning, and red a problem that
// needs a person.

/** @import { Result } from "../data/cache.js" */
/** @import { ApiError } from "../data/client.js" */
/** @import { Child } from "../lib/dom.js" */
/** @typedef {"" | "muted" | "good" | "busy" | "warning" | "critical"} Tone */
/** @typedef {{ title: string, body: Child, afterRender?: () => void }} View */

import { serverStatus } from "../data/cluster.js";
import { h, inputValue } from "../lib/dom.js";
import { capitalize } from "../lib/format.js";
import { hrefWith, route, setParams } from "../lib/route.js";
import { parseStored } from "../lib/stored.js";
import { icon } from "./icons.js";

/**
 * @param {Tone} tone
 * @param {Child[]} content
 */
export const toned = (tone, ...content) => h("span", { class: tone }, content);

/**
 * @param {Tone} tone
 * @param {string} text
 */
export const badge = (tone, text) => h("span", { class: `badge ${tone || "muted"}` }, text);

/**
 * A second, smaller line in a cell or a card.
 * @param {Child[]} content
 */
export const caption = (...content) => h("small", {}, content);

/** @param {Child[]} content */
export const note = (...content) => h("p", { class: "note" }, content);

/**
 * @param {Child} label
 * @param {() => unknown} onclick
 * @param {Parameters<typeof h>[1]} [props]
 */
export const button = (label, onclick, props) => h("button", { type: "button", onclick, ...props }, label);

/**
 * @param {string} address
 * @param {string} label
 */
export const buttonLink = (address, label) => h("a", { class: "button", href: address }, label);

/** @param {Child[]} controls */
export const toolbar = (...controls) => h("div", { class: "toolbar" }, controls);

/**
 * @param {{ context?: Child, title: Child, status?: Child, summary?: Child, actions?: Child }} parts
 */
export function pageHeader({ context, title, status, summary, actions }) {
  return h(
    "header",
    { class: "page-header" },
    h(
      "div",
      {},
      context && h("p", { class: "muted" }, context),
      toolbar(h("h1", {}, title), status),
      summary && h("p", { class: "summary" }, summary),
    ),
    actions && toolbar(actions),
  );
}

/**
 * Lays out a page in up to three columns. Narrow windows stack them in this order.
 * @param {Child} first
 * @param {Child} second
 * @param {Child} history
 */
export function columns(first, second, history) {
  return h("div", { key: "columns", class: "columns" }, h("div", {}, first), h("div", {}, second), h("div", {}, history));
}

/**
 * @param {string} title
 * @param {Child} content
 * @param {Child} [aside]
 */
export function section(title, content, aside) {
  const heading = h("div", { class: "section-heading" }, h("h2", {}, title), h("div", { class: "toolbar muted" }, aside));
  return h("section", { key: title, "aria-label": title }, heading, h("div", { class: "panel" }, content));
}

/** @param {ApiError} error */
export function errorNote(error) {
  return h("div", { class: "note critical" }, advice(error.message, error.facts), error.reason && h("code", {}, error.reason));
}

/**
 * Shows a message's summary, cause and next step on separate lines.
 * @param {string} message
 * @param {Record<string, string>} [facts] Those of an API error, which has the parts as sentences.
 */
export function advice(message, facts = {}) {
  const { summary, cause, nextStep } = parseStored(message);
  const [what = "", why, step] = facts.summary ? [facts.summary, facts.cause, facts.next_step] : [summary, cause, nextStep];
  return [h("p", {}, capitalize(what)), why && h("p", {}, why), step && nextStepLine(step)];
}

/** @param {string} text */
export const nextStepLine = (text) => h("p", {}, h("strong", {}, "Next step: "), capitalize(text));

/**
 * Renders a result, or says why it is missing. A lost connection is left to the banner.
 * @template T
 * @param {Result<T>} result
 * @param {(data: T) => Child} render
 * @returns {Child}
 */
export function loaded({ data, error }, render) {
  const offline = error && !error.reason && serverStatus().error;
  return [
    error && !offline && errorNote(error),
    data ? render(data) : (!error || offline) && note(offline ? "Unavailable." : "Loading…"),
  ];
}

/**
 * @template T
 * @typedef {object} Column
 * @property {string} label
 * @property {(row: T, shown: T[]) => Child} cell
 * @property {boolean} [numeric]
 * @property {boolean} [wide] On a phone, the cell gets a line of its own, without a label.
 * @property {(row: T) => string | number} [order] The sort key, in a sortable table.
 * @property {Child} [heading] Replaces the label in the table's head.
 * @property {"ascending" | "descending"} [sorted]
 */

/**
 * @template T
 * @param {T[]} rows
 * @param {{ key: (row: T) => string, empty: Child, columns: Column<T>[] }} shape
 */
export function table(rows, { key, empty, columns }) {
  if (rows.length === 0) return note(empty);
  const align = (/** @type {Column<T>} */ column) => (column.numeric ? "numeric" : undefined);
  const head = columns.map((column) =>
    h("th", { scope: "col", class: align(column), "aria-sort": column.sorted }, column.heading ?? column.label),
  );
  const cells = (/** @type {T} */ row) =>
    columns.map((column) =>
      h("td", { class: align(column), "data-label": column.wide ? undefined : column.label }, column.cell(row, rows)),
    );
  const body = rows.map((row) => h("tr", { key: key(row) }, cells(row)));
  return h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body));
}

/**
 * Lists labelled values, without the empty ones.
 * @param {Record<string, Child>} values
 */
export function facts(values) {
  const rows = Object.entries(values).filter(([, value]) => value);
  return h(
    "dl",
    {},
    rows.map(([label, value]) => h("div", { key: label }, h("dt", {}, label), h("dd", {}, value))),
  );
}

/**
 * Draws a fraction. The number must also appear as text.
 * @param {number} fraction
 * @param {Tone} [tone]
 */
export function bar(fraction, tone = "") {
  const width = `${Math.round(100 * Math.min(1, fraction || 0))}%`;
  return h("span", { class: `bar ${tone}`, "aria-hidden": true, style: { "--filled": width } });
}

/**
 * Shows a command or statement with a button that copies it.
 * @param {string} text
 * @param {"command" | "statement"} [part]
 */
export function copyable(text, part = "command") {
  /** @param {MouseEvent} event */
  const onclick = async (event) => {
    const control = /** @type {HTMLElement} */ (event.currentTarget);
    await navigator.clipboard.writeText(text);
    control.dataset.done = "";
    setTimeout(() => delete control.dataset.done, 1500);
  };
  return h("div", { class: "copyable" }, h("pre", { "data-part": part }, text), h("button", { type: "button", onclick }, "Copy"));
}

/**
 * Links to the first and the next page of a list whose page token is the parameter `page`.
 * @param {string} next
 */
export function pager(next) {
  const first = route().params.page && buttonLink(hrefWith({ page: "" }), "First page");
  return (
    (first || next) && h("div", { class: "toolbar pager" }, first, next && buttonLink(hrefWith({ page: next }), "Next page"))
  );
}

/**
 * Puts two stacks of sections side by side where they fit.
 * @param {Child} first
 * @param {Child} second
 */
export const halves = (first, second) => h("div", { key: "halves", class: "halves" }, h("div", {}, first), h("div", {}, second));

/** @param {{ label: string, value: Child, detail?: Child, tone?: Tone, href?: string }[]} figures */
export function tiles(figures) {
  const items = figures.map(({ label, value, detail, tone, href }) =>
    h(href ? "a" : "div", { key: label, href }, toned("muted", label), h("strong", { class: tone }, value), caption(detail)),
  );
  return h("div", { key: "tiles", class: "tiles" }, items);
}

/**
 * Says why a list is empty, and how to fill it.
 * @param {Parameters<typeof icon>[0]} symbol
 * @param {string} title
 * @param {string} text
 * @param {Child} [action]
 */
export const emptyState = (symbol, title, text, action) =>
  h("div", { class: "empty" }, icon(symbol), h("strong", {}, title), h("p", { class: "muted" }, text), action);

/**
 * A menu that sets a parameter of the address.
 * @param {string} label
 * @param {string} param
 * @param {string} value
 * @param {string[][]} options Pairs of value and text.
 */
export function select(label, param, value, options) {
  const onchange = (/** @type {Event} */ event) => setParams({ [param]: inputValue(event), offset: "" });
  const items = options.map(([option, text]) => h("option", { key: option, value: option }, text));
  return h("select", { "aria-label": label, value, onchange }, items);
}
