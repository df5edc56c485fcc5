// The tables of a changefeed.

/** @import * as api from "#api" */
/** @import { State } from "../ui/status.js" */
/** @import { Column, Tone } from "../ui/widgets.js" */

import { recopy } from "../actions/changefeeds.js";
import { addTables, dropTable } from "../actions/tables.js";
import { queryAll } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, duration, qualified } from "../lib/format.js";
import { href } from "../lib/route.js";
import { commas, link, nodeLink } from "../ui/links.js";
import { listing, urgency } from "../ui/listing.js";
import { copyProgress, readsPostgres } from "../ui/status.js";
import { badge, caption, loaded, note, section } from "../ui/widgets.js";

/** @type {Record<string, Tone>} */
const TONES = {
  replicated: "good",
  starting: "busy",
  copying: "busy",
  uncertain: "warning",
  lagging: "warning",
  stalled: "critical",
  skipped: "critical",
  differs: "critical",
};

/** @type {(table: api.Table) => State} */
const state = ({ status }) => [TONES[status?.state ?? ""] ?? "muted", status?.state ?? "unknown"];

/** @param {api.Table} table */
function remark({ status }) {
  if (status?.state === "copying")
    return caption(copyProgress({ rows: status.copiedRows, total: status.copyTotal, etaMs: status.copyEtaMs }));
  // All tables of a stopped changefeed have the same cause, which the top of the page shows.
  return status?.state !== "stopped" && status?.cause && h("small", { class: "clamped", title: status.cause }, status.cause);
}

/** @param {api.Table} table */
const lagMs = ({ status }) => Number(status?.lagMs ?? -1);

/** @type {Column<api.Table>[]} */
const COLUMNS = [
  {
    label: "Table",
    wide: true,
    order: qualified,
    cell: (row) => [link(href("map", { changefeed: row.changefeed, table: qualified(row) }), qualified(row)), remark(row)],
  },
  { label: "State", order: (row) => urgency(state(row)), cell: (row) => badge(...state(row)) },
  { label: "Lag", numeric: true, order: lagMs, cell: (row) => (lagMs(row) < 0 ? "–" : duration(lagMs(row))) },
  {
    label: "Rows/s",
    numeric: true,
    order: ({ status }) => Number(status?.rowsPerSecond ?? -1),
    cell: ({ status }) => (status?.rowsPerSecond ? count(status.rowsPerSecond) : "–"),
  },
  { label: "Spans", numeric: true, order: (row) => row.dispatchers, cell: (row) => count(row.dispatchers) },
  { label: "Agents", cell: ({ status }) => (status?.nodes.length ? commas(status.nodes.map(nodeLink)) : "–") },
];

/** @param {api.Changefeed} changefeed */
export function tableSection(changefeed) {
  const result = queryAll("Tables/ListTables", { changefeed: changefeed.name }, (page) => page.tables);
  /** @param {api.Table} row */
  const actions = (row) => !row.dropping && [readsPostgres(changefeed) && recopy(row, changefeed.name, row), dropTable(row)];
  const content = loaded(result, (list) =>
    listing(list, {
      noun: "tables",
      key: ({ id }) => id,
      text: qualified,
      state,
      empty: note("The changefeed has no table."),
      columns: [...COLUMNS, { label: "Actions", numeric: true, wide: true, cell: actions }],
    }),
  );
  return section("Tables", content, result.data && addTables(changefeed, result.data.rows));
}
