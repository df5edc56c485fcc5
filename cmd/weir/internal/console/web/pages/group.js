/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { groupActions } from "../actions/groups.js";
import { hasEnded, nodeList, query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, labels, nonzero, plural, word } from "../lib/format.js";
import { href, hrefWith } from "../lib/route.js";
import { concernCards } from "../ui/concerns.js";
import { entryList } from "../ui/history.js";
import { dispatcherLink, entryLink, link, ownerLink } from "../ui/links.js";
import { groupHealth, leaseLeft, nodeStatus } from "../ui/status.js";
import { buttonLink, columns, facts, loaded, pageHeader, pager, section, table, toned } from "../ui/widgets.js";

/** @param {api.GetGroupResponse} response */
function state({ group }) {
  if (!group) return undefined;
  return facts({
    Status: word(group.status),
    Shards: `${count(group.shards)} ${group.count > 0 ? "numbered" : "named"}`,
    Parked: group.parked > 0 && toned("critical", count(group.parked)),
    "Required labels": labels(group.placement?.require),
    "Spread by": group.placement?.spreadBy,
    Created: entryLink(group.createdAt),
  });
}

/** @param {string} name */
function workers(name) {
  const content = loaded(nodeList(), ({ nodes }) => {
    const joined = nodes.filter((node) => node.group === name && !hasEnded(node));
    return table(joined, {
      key: (node) => node.name,
      empty: `No worker is live. Start one with weir run ${name} -- COMMAND.`,
      columns: [
        { label: "Worker", cell: (node) => ownerLink(node.name) },
        { label: "Status", cell: nodeStatus },
        { label: "Lease left", cell: leaseLeft },
        { label: "Shards", cell: (node) => count(node.placements), numeric: true },
      ],
    });
  });
  return section("Workers", content);
}

/** @param {api.Shard} shard */
function shardState({ parked, phase, reason, detail }) {
  const tone = phase === "PHASE_RUNNING" && !reason ? "" : "warning";
  return [parked ? toned("critical", "parked") : toned(tone, word(phase)), " ", toned("muted", detail || reason)];
}

/**
 * @param {string} group
 * @param {Params} params
 */
function shards(group, { page, show }) {
  const notRunning = show === "not-running";
  const result = query("Groups/ListShards", { group, notRunning, pageSize: 25, pageToken: page }, 2);
  const content = loaded(result, (list) => [
    table(list.shards, {
      key: (shard) => shard.dispatcher,
      empty: notRunning ? "Every shard is running." : `The group has no shard. Add some with weir group add ${group}.`,
      columns: [
        { label: "Shard", cell: (shard) => dispatcherLink(shard.dispatcher, shard.name) },
        { label: "Owner", cell: (shard) => ownerLink(shard.node) },
        { label: "State", cell: shardState },
        { label: "Token", cell: (shard) => (nonzero(shard.token) ? shard.token : "–"), numeric: true },
      ],
    }),
    pager(list.nextPageToken),
  ]);
  const other = hrefWith({ page: "", show: notRunning ? "" : "not-running" });
  return section("Shards", content, link(other, notRunning ? "Show all" : "Show only those not running"));
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function groupPage(params) {
  const { name = "" } = params;
  const result = query("Groups/GetGroup", { name }, 2);
  const group = result.data?.group;
  const concerns = group?.concerns ?? [];
  const header = pageHeader({
    title: ["Group ", h("bdi", {}, name)],
    summary: group && ["Health: ", groupHealth(group), `. ${count(group.running)} of ${plural(group.shards, "shard")} running.`],
    actions: group && [groupActions(group), buttonLink(href("map", { changefeed: name }), "Show on map")],
  });
  return {
    title: `Group ${name}`,
    body: [
      header,
      columns(
        [
          concerns.length > 0 && section("Needs attention", concernCards(concerns)),
          section("State", loaded(result, state)),
          workers(name),
        ],
        group && shards(name, params),
        group && section("History", entryList({ filter: { changefeed: name }, limit: 20 })),
      ),
    ],
  };
}
