// All barriers that a group or a changefeed retains.

/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { query } from "../data/cluster.js";
import { barrierTable, groupBarrierTable } from "../ui/barriers.js";
import { changefeedLink, groupLink } from "../ui/links.js";
import { loaded, pageHeader, pager, section } from "../ui/widgets.js";

/**
 * @param {Params} params
 * @returns {View}
 */
export function barriersPage({ group, changefeed = "", page }) {
  const title = group ? "Barriers" : "Ended barriers";
  const content = group
    ? loaded(query("Groups/ListGroupBarriers", { group }, 2), ({ barriers }) => groupBarrierTable(barriers))
    : loaded(query("Barriers/ListBarriers", { changefeed, ended: true, pageSize: 100, pageToken: page }, 2), (list) => [
        barrierTable(list.barriers),
        pager(list.nextPageToken),
      ]);
  const header = pageHeader({ context: group ? groupLink(group) : changefeedLink(changefeed), title });
  return { title, body: [header, section("Retained barriers", content, "newest first")] };
}
