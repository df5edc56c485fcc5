// A table that can be sorted, filtered and paged. Its settings are in the address, so a page can have only one.

/** @import { Child } from "../lib/dom.js" */
/** @import { State } from "./status.js" */
/** @import { Column } from "./widgets.js" */
/**
 * @template T
 * @typedef {object} Shape
 * @property {string} noun What the rows are, in the plural.
 * @property {(row: T) => string} key
 * @property {(row: T) => string} text What the filter searches. It begins with the name, and also breaks ties in the order.
 * @property {(row: T) => State} state
 * @property {(row: T) => number} [rank] The default order, in place of the urgency of the state.
 * @property {Column<T>[]} columns
 * @property {Child} empty
 */

import { h, inputValue } from "../lib/dom.js";
import { compareNames, count } from "../lib/format.js";
import { route, setParams } from "../lib/route.js";
import { button, note, select, table, toned } from "./widgets.js";

const PAGE_SIZE = 25;

/** @param {State} state */
export const urgency = ([tone]) => ["critical", "warning", "busy", "muted", "", "good"].indexOf(tone);

/** @type {WeakMap<object, { sort: string, rows: unknown[] }>} A page is rendered far more often than its rows change. */
const sortedRows = new WeakMap();

/**
 * @template T
 * @param {T[]} all
 * @param {Shape<T>} shape
 * @param {string} sort A column's label, after "-" for descending order. By default, problems come first.
 */
export function sorted(all, { columns, state, text, rank }, sort = "") {
  const known = sortedRows.get(all);
  if (known?.sort === sort) return /** @type {T[]} */ (known.rows);
  const order = columns.find(({ label }) => label === sort.replace(/^-/, ""))?.order ?? rank;
  const sign = sort.startsWith("-") ? -1 : 1;
  /** @type {(a: string | number, b: string | number) => number} */
  const compare = (a, b) => (typeof a === "number" ? a - Number(b) : compareNames(a, String(b)));
  const rows = all
    .map((row) => ({ row, by: order ? order(row) : urgency(state(row)), name: text(row) }))
    .sort((a, b) => sign * compare(a.by, b.by) || compareNames(a.name, b.name))
    .map(({ row }) => row);
  sortedRows.set(all, { sort, rows });
  return rows;
}

/**
 * @template T
 * @param {Column<T>} column
 * @param {string} sort
 * @returns {Column<T>}
 */
function sortable(column, sort) {
  const { label, order, numeric } = column;
  if (!order) return column;
  const [first, second] = numeric ? [`-${label}`, label] : [label, `-${label}`];
  const heading = button(label, () => setParams({ sort: sort === first ? second : first, offset: "" }));
  if (sort !== first && sort !== second) return { ...column, heading };
  return { ...column, heading, sorted: sort === label ? "ascending" : "descending" };
}

/**
 * @param {number} from
 * @param {number} total
 */
function pages(from, total) {
  const to = Math.min(total, from + PAGE_SIZE);
  return h(
    "div",
    { class: "toolbar pager" },
    button("Previous", () => setParams({ offset: String(from - PAGE_SIZE) }), { disabled: from === 0 }),
    button("Next", () => setParams({ offset: String(to) }), { disabled: to === total }),
    toned("muted", `${count(from + 1)} to ${count(to)} of ${count(total)}`),
  );
}

/**
 * @template T
 * @param {{ rows: T[], truncated?: boolean }} list
 * @param {Shape<T>} shape
 */
export function listing({ rows, truncated }, shape) {
  if (rows.length === 0) return shape.empty;
  const { sort = "", filter = "", state = "", offset } = route().params;
  const found = sorted(rows, shape, sort).filter(
    (row) => !filter || shape.text(row).toLowerCase().includes(filter.toLowerCase()),
  );
  const byState = Map.groupBy(found, (row) => shape.state(row)[1]).set("", found);
  const matching = byState.get(state) ?? [];
  const states = [...new Set([...byState.keys(), state])]
    .sort()
    .map((name) => [name, `${name || "All states"} (${count(byState.get(name)?.length ?? 0)})`]);
  const from = Number(offset) > 0 && Number(offset) < matching.length ? Number(offset) : 0;
  const label = `Filter ${shape.noun}`;
  const oninput = (/** @type {Event} */ event) => setParams({ filter: inputValue(event), offset: "" });
  return [
    h(
      "div",
      { class: "toolbar filters" },
      h("input", { type: "search", "aria-label": label, placeholder: label, value: filter, oninput }),
      select("State", "state", state, states),
    ),
    truncated &&
      note(toned("warning", `Only the oldest ${count(rows.length)} ${shape.noun} are loaded. The weir command lists all.`)),
    table(matching.slice(from, from + PAGE_SIZE), {
      key: shape.key,
      empty: `No ${shape.noun} match the filter.`,
      columns: shape.columns.map((column) => sortable(column, sort)),
    }),
    (from > 0 || matching.length > PAGE_SIZE) && pages(from, matching.length),
  ];
}
