// The map as a table, for screen readers and for copying.

/** @import { Span, Table } from "../data/ownership.js" */
/** @import { Troubles } from "./trouble.js" */
/** @import { Column } from "../ui/widgets.js" */

import { h } from "../lib/dom.js";
import { count, keys, word } from "../lib/format.js";
import { setParams } from "../lib/route.js";
import { dispatcherLink, operatorLink, ownerLink, shardLink } from "../ui/links.js";
import { button, table, toned } from "../ui/widgets.js";

const PAGE_SIZE = 100;

/**
 * @param {Table[]} tables
 * @param {string | undefined} node List only this node's spans.
 * @param {number} requestedPage Counts from 0.
 * @param {Troubles | undefined} troubles
 */
export function spanList(tables, node, requestedPage, troubles) {
  /** @type {Span[]} */
  const spans = [];
  for (const table of tables) for (const span of table.spans) if (!node || span.node === node) spans.push(span);
  const last = Math.max(0, Math.ceil(spans.length / PAGE_SIZE) - 1);
  const page = Math.min(Math.max(0, requestedPage), last);
  /** @param {Span} span */
  const state = (span) => {
    const text = troubles?.of(span)?.state ?? word(span.phase);
    return toned(text === "running" ? "" : "warning", text);
  };
  /** @type {Column<Span>[]} */
  const subject = tables.every(({ shard }) => shard)
    ? [
        { label: "Group", cell: (span) => span.table.changefeed },
        { label: "Shard", wide: true, cell: (span) => shardLink(span.table.changefeed, span.shard) },
      ]
    : [
        { label: "Dispatcher", cell: (span) => dispatcherLink(span.id) },
        { label: "Changefeed or group", cell: (span) => span.table.changefeed },
        { label: "Table or shard", wide: true, cell: (span) => span.shard || span.table.label },
        { label: "Keys", cell: (span) => (span.shard ? "–" : keys(span)) },
      ];
  const rows = table(spans.slice(page * PAGE_SIZE, (page + 1) * PAGE_SIZE), {
    key: (span) => span.id,
    empty: "Nothing matches.",
    columns: [
      ...subject,
      { label: "Owner", cell: (span) => ownerLink(span.node) },
      { label: "State", cell: state },
      { label: "Operator", cell: (span) => operatorLink(span.operator) },
    ],
  });
  const pages = h(
    "div",
    { class: "toolbar pager" },
    button("Previous page", () => setParams({ page: String(page - 1) }), { disabled: page === 0 }),
    button("Next page", () => setParams({ page: String(page + 1) }), { disabled: page === last }),
    toned("muted", `Page ${count(page + 1)} of ${count(last + 1)}`),
  );
  return h("div", { class: "span-list" }, h("section", { class: "panel" }, rows, last > 0 && pages));
}
