// The list of changefeeds.

/** @import * as api from "#api" */
/** @import { Shape } from "../ui/listing.js" */
/** @import { View } from "../ui/widgets.js" */

import { changefeedList } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { endpoint, plural } from "../lib/format.js";
import { href } from "../lib/route.js";
import { changefeedLink } from "../ui/links.js";
import { listing, urgency } from "../ui/listing.js";
import { withTrend } from "../ui/sparkline.js";
import { changefeedState, lag, retainedWal, throughput } from "../ui/status.js";
import { badge, caption, emptyState, loaded, pageHeader } from "../ui/widgets.js";

const createLink = h("a", { class: "button primary", href: href("create") }, "New changefeed");

/** @param {api.Changefeed} changefeed */
export const flow = ({ source, sink }) => [h("bdi", {}, endpoint(source)), " → ", h("bdi", {}, endpoint(sink))];

/** @param {api.Changefeed} changefeed */
export function tableRemarks({ health }) {
  const amounts = { skipped: health?.skippedCount, differing: health?.differingCount, copying: health?.copyCount };
  return Object.entries(amounts)
    .flatMap(([state, n]) => (n ? `${plural(n, "table")} ${state}` : []))
    .join(", ");
}

/** @type {Shape<api.Changefeed>} */
export const changefeedShape = {
  noun: "changefeeds",
  key: ({ id }) => id,
  text: ({ name, source, sink }) => `${name} ${source} ${sink}`,
  state: changefeedState,
  empty: emptyState("flow", "No changefeeds yet", "A changefeed replicates PostgreSQL tables to another database.", createLink),
  columns: [
    { label: "Changefeed", wide: true, order: ({ name }) => name, cell: (row) => [changefeedLink(row.name), caption(flow(row))] },
    {
      label: "Health",
      order: (row) => urgency(changefeedState(row)),
      cell: (row) => [badge(...changefeedState(row)), caption(tableRemarks(row) || (row.health?.lagging && "lagging"))],
    },
    {
      label: "Lag",
      numeric: true,
      order: ({ health }) => Number(health?.lagMs ?? -1),
      cell: (row, shown) => withTrend(lag(row), row, shown, "lagSeconds", 5),
    },
    {
      label: "Rows/s",
      numeric: true,
      order: ({ health }) => Number(health?.rowsPerSecond ?? -1),
      cell: (row, shown) => withTrend(throughput(row), row, shown, "rowsPerSecond"),
    },
    {
      label: "Retained WAL",
      numeric: true,
      order: ({ health }) => Number(health?.source?.retainedBytes ?? -1),
      cell: retainedWal,
    },
  ],
};

/** @returns {View} */
export function changefeedsPage() {
  const title = "Changefeeds";
  const content = loaded(changefeedList(), (list) => listing(list, changefeedShape));
  return {
    title,
    body: [
      pageHeader({ title, summary: "Each changefeed replicates tables from one source to one sink.", actions: createLink }),
      h("section", { class: "panel", "aria-label": title }, content),
    ],
  };
}
