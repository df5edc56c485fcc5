// The list of shard groups.

/** @import * as api from "#api" */
/** @import { Shape } from "../ui/listing.js" */
/** @import { View } from "../ui/widgets.js" */

import { groupList, leaderless } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, duration } from "../lib/format.js";
import { groupLink } from "../ui/links.js";
import { listing, urgency } from "../ui/listing.js";
import { withTrend } from "../ui/sparkline.js";
import { groupState, lagTone, runningShards } from "../ui/status.js";
import { badge, copyable, emptyState, loaded, pageHeader, toned } from "../ui/widgets.js";

/** @type {Shape<api.Group>} */
export const groupShape = {
  noun: "groups",
  key: ({ id }) => id,
  text: ({ name }) => name,
  state: groupState,
  empty: emptyState(
    "grid",
    "No groups yet",
    "Create a group, and then start its workers, for example with weir run NAME -- COMMAND.",
    copyable("weir group create NAME --shards 8"),
  ),
  columns: [
    { label: "Group", wide: true, order: ({ name }) => name, cell: ({ name }) => groupLink(name) },
    { label: "Health", order: (row) => urgency(groupState(row)), cell: (row) => badge(...groupState(row)) },
    {
      label: "Lag",
      numeric: true,
      order: ({ lag }) => Number(lag?.lagMs ?? -1),
      cell: (row, shown) =>
        row.lag ? withTrend(toned(lagTone(row.lag), duration(row.lag.lagMs)), row, shown, "lagSeconds", 5) : "–",
    },
    {
      label: "Healthy shards",
      numeric: true,
      order: ({ running }) => running,
      cell: (row, shown) => withTrend(runningShards(row), row, shown, "runningShards"),
    },
    {
      label: "Workers",
      numeric: true,
      order: ({ workers }) => workers,
      cell: ({ workers }) => (leaderless() ? "–" : count(workers)),
    },
  ],
};

/** @returns {View} */
export function groupsPage() {
  const title = "Groups";
  const content = loaded(groupList(), (list) => listing(list, groupShape));
  return {
    title,
    body: [
      pageHeader({ title, summary: "Each group divides its shards among your own workers." }),
      h("section", { class: "panel", "aria-label": title }, content),
    ],
  };
}
