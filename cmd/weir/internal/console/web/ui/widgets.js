// The building blocks of pages. Grey marks what is healthy, amber a problem that ends by itself, and red one that needs a
// person.

/** @import { Result } from "../data/cache.js" */
/** @import { ApiError } from "../data/client.js" */
/** @import { Child } from "../lib/dom.js" */
/** @typedef {"" | "muted" | "warning" | "critical"} Tone */
/** @typedef {{ title: string, body: Child, afterRender?: () => void }} View */

import { serverStatus } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize } from "../lib/format.js";
import { hrefWith, route } from "../lib/route.js";

/**
 * @param {Tone} tone
 * @param {Child[]} content
 */
export const toned = (tone, ...content) => h("span", { class: tone }, content);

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
 * @param {{ context?: Child, title: Child, summary?: Child, actions?: Child }} parts
 */
export function pageHeader({ context, title, summary, actions }) {
  return h(
    "header",
    { class: "page-header" },
    context && h("p", { class: "muted" }, context),
    h("h1", {}, title),
    summary && h("p", { class: "summary" }, summary),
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
  return h("div", { class: "columns" }, h("div", {}, first), h("div", {}, second), h("div", {}, history));
}

/**
 * @param {string} title
 * @param {Child} content
 * @param {Child} [aside]
 */
export function section(title, content, aside) {
  const heading = h("div", { class: "section-heading" }, h("h2", {}, title), toned("muted", aside));
  return h("section", { key: title, "aria-label": title }, heading, h("div", { class: "panel" }, content));
}

/** @param {ApiError} error */
export function errorNote(error) {
  return note(toned("critical", capitalize(error.message)), " ", error.reason && h("code", {}, error.reason));
}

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
 * @typedef {{ label: string, cell: (row: T) => Child, numeric?: boolean }} Column
 */

/**
 * @template T
 * @param {T[]} rows
 * @param {{ key: (row: T) => string, empty: Child, columns: Column<T>[] }} shape
 */
export function table(rows, { key, empty, columns }) {
  if (rows.length === 0) return note(empty);
  const align = (/** @type {Column<T>} */ column) => (column.numeric ? "numeric" : undefined);
  const head = columns.map((column) => h("th", { scope: "col", class: align(column) }, column.label));
  const cells = (/** @type {T} */ row) =>
    columns.map((column) => h("td", { class: align(column), "data-label": column.label }, column.cell(row)));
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
 */
export function copyable(text) {
  /** @param {MouseEvent} event */
  const onclick = async (event) => {
    const control = /** @type {HTMLElement} */ (event.currentTarget);
    await navigator.clipboard.writeText(text);
    control.dataset.done = "";
    setTimeout(() => delete control.dataset.done, 1500);
  };
  return h("div", { class: "copyable" }, h("pre", {}, text), h("button", { type: "button", onclick }, "Copy"));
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
