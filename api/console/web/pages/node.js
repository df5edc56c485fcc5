/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { nodeActions } from "../actions/nodes.js";
import { hasEnded, nodeNoun, query, shardList } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, count, duration, keys, labels, plural, tableOf, waiting, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { concernsAbout } from "../ui/concerns.js";
import { recentEvents } from "../ui/events.js";
import { entryList } from "../ui/history.js";
import { dispatcherLink, entryLink, groupLink, workLink } from "../ui/links.js";
import { listing } from "../ui/listing.js";
import { chip } from "../ui/owners.js";
import { shardColumns, shardState } from "../ui/shards.js";
import { leaseLeft, nodeStatus } from "../ui/status.js";
import { buttonLink, columns, facts, loaded, note, pageHeader, pager, section, table, toned } from "../ui/widgets.js";

/** @param {api.GetNodeResponse} response */
function state({ node }) {
  if (!node) return undefined;
  const { lease, drain } = node;
  return facts({
    Status: nodeStatus(node),
    Group: node.group && groupLink(node.group),
    "Fenced because": node.fenceWhy,
    Incarnation: !node.group && node.incarnationText,
    Version: node.version,
    Capabilities: node.capabilities.join(", "),
    Address: node.address,
    Labels: labels(node.labels),
    Weight: count(node.weight),
    Registered: entryLink(node.registeredAt),
    Ended: entryLink(node.endedAt),
    "Lease left": lease && [leaseLeft(node), ` of ${duration(node.leaseMs)}`],
    "Last heartbeat": lease && `${duration(lease.heardAgeMs)} ago`,
    "Write gate": lease && (lease.gateOpen ? "open" : toned("warning", `closed: ${lease.gateReason}`)),
    "Pending orders": count(node.pending),
    Drain: drain && [`${count(drain.left)} of ${count(drain.from)} left, requested by ${drain.by} at `, entryLink(drain.since)],
    Sources: node.sourceSchemes.join(", "),
    Sinks: node.sinkSchemes.join(", "),
  });
}

/** @param {api.Node} worker */
function shardTable({ name, group }) {
  const { shard, state, lag, load, token } = shardColumns(group);
  return loaded(shardList(group), ({ rows, truncated }) =>
    listing(
      { rows: rows.filter(({ node }) => node === name), truncated },
      {
        noun: "shards",
        key: ({ dispatcher }) => dispatcher,
        text: (row) => row.name,
        state: (row) => shardState(row),
        empty: note("The worker owns no shard."),
        columns: [shard, state, lag, load, token],
      },
    ),
  );
}

/** @param {api.Dispatcher} d */
const phase = (d) => toned(d.phase === "PHASE_RUNNING" ? "" : "warning", word(d.phase));

/** @param {api.ListDispatchersResponse} list */
function dispatcherTable({ dispatchers, nextPageToken }) {
  const rows = table(dispatchers, {
    key: (d) => d.id,
    empty: nextPageToken ? "None on this page." : "The node owns no dispatcher.",
    columns: [
      { label: "Id", cell: (d) => dispatcherLink(d.id) },
      { label: "Changefeed", cell: (d) => workLink(d) },
      { label: "Span", cell: (d) => [tableOf(d), " ", toned("muted", keys(d.span))] },
      { label: "Phase", cell: phase },
      { label: "Lag", cell: (d) => (d.progress ? duration(d.progress.lagMs) : "–"), numeric: true },
    ],
  });
  return [rows, pager(nextPageToken)];
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function nodePage({ name = "", page }) {
  const result = query("Nodes/GetNode", { name });
  const node = result.data?.node;
  const noun = nodeNoun(name);
  const header = pageHeader({
    title: [node && chip(name), `${capitalize(noun)} `, h("bdi", {}, name)],
    summary: node && [
      hasEnded(node)
        ? [`The ${noun} has ended: `, nodeStatus(node), ". "]
        : [`The ${noun} is `, nodeStatus(node), ` and owns ${plural(node.placements, node.group ? "shard" : "dispatcher")}. `],
      waiting(node.drain?.waitsFor),
    ],
    actions: node && [nodeActions(node), buttonLink(href("map", { node: name, changefeed: node.group }), "Show on map")],
  });
  const isForgotten = result.error?.reason === "UNKNOWN_NODE";
  const forgotten = `No ${noun} of this name is registered now. One that has ended is forgotten after a while, but its events remain.`;
  // The concerns of a group name no node, although they are often about one of its workers.
  const isOfOtherWorker = (/** @type {api.Concern} */ { group, shard }) =>
    !group || (shard !== "" && shardList(group).data?.rows.find((row) => row.name === shard)?.node !== name);
  const dispatchers = () => query("Dispatchers/ListDispatchers", { node: name, pageSize: 25, pageToken: page }, 2);
  return {
    title: `${capitalize(noun)} ${name}`,
    body: [
      header,
      concernsAbout((concern) => concern.node === name || (concern.group === node?.group && !isOfOtherWorker(concern))),
      columns(
        section("State", isForgotten ? note(forgotten) : loaded(result, state)),
        [
          node &&
            (node.group ? section("Shards", shardTable(node)) : section("Dispatchers", loaded(dispatchers(), dispatcherTable))),
          recentEvents("Recent events", { node: name }),
        ],
        node && section("History", entryList({ filter: { node: name }, limit: 20 })),
      ),
    ],
  };
}
