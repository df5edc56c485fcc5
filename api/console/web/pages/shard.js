// One shard: its worker, its failure, why it is where it is, and its former owners.

/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { dispatcherActions } from "../actions/dispatchers.js";
import { parkShard, resumeShard } from "../actions/groups.js";
import { isPaused, query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, count, nonzero } from "../lib/format.js";
import { href } from "../lib/route.js";
import { parseStored } from "../lib/stored.js";
import { moment } from "../lib/time.js";
import { concernsAbout } from "../ui/concerns.js";
import { groupLink, operatorLink, ownerLink } from "../ui/links.js";
import { failure, isParkedOnRequest, shardLag, shardState } from "../ui/shards.js";
import { badge, buttonLink, facts, halves, loaded, note, pageHeader, section, table } from "../ui/widgets.js";

const SHOWN_WORKERS = 20;

/**
 * @param {api.Shard} shard
 * @param {api.Dispatcher | undefined} current
 */
function state(shard, current) {
  const { node, token, sinceUnixMs, pinnedNode, load } = shard;
  return facts({
    Worker: ownerLink(node),
    Token: nonzero(token),
    Since: nonzero(sinceUnixMs) && moment(sinceUnixMs),
    "Pinned to": pinnedNode && ownerLink(pinnedNode),
    Lag: shardLag(shard),
    "Load per second": current && nonzero(current.loadPerSecond) && count(current.loadPerSecond),
    "Load under this token": nonzero(load) && count(load),
    "Running operator": current && nonzero(current.operator) && operatorLink(current.operator),
  });
}

/** @param {api.ExplainDispatcherResponse} response */
function placement({ placement }) {
  if (!placement) return note("Only the leader knows.");
  const others = table(placement.nodes.slice(0, SHOWN_WORKERS), {
    key: ({ node }) => node,
    empty: "The group has no other worker.",
    columns: [
      { label: "Other worker", cell: ({ node }) => ownerLink(node) },
      { label: "Why not there", wide: true, cell: ({ text }) => capitalize(text) },
    ],
  });
  return [note(capitalize(placement.text)), others];
}

/** @param {api.GetHistoryResponse} history */
function formerOwners({ records }) {
  /** @type {(unixMs: number) => ReturnType<typeof h>} */
  const time = (unixMs) => h("span", { class: "nowrap" }, unixMs > 0 ? moment(unixMs) : "–");
  // After an ordered stop, only the end of the previous ownership says when this one began.
  const from = (/** @type {(typeof records)[number]} */ record) => {
    const previous = records[records.indexOf(record) - 1];
    if (nonzero(record.ranMs)) return time(Number(record.wallMs) - Number(record.ranMs));
    return previous ? h("span", { class: "nowrap" }, "after ", time(Number(previous.wallMs))) : time(0);
  };
  return table(records.toReversed(), {
    key: ({ seq }) => seq,
    empty: "No earlier owner is retained.",
    columns: [
      { label: "From", cell: from },
      { label: "Until", cell: ({ wallMs }) => time(Number(wallMs)) },
      { label: "Worker", cell: ({ node }) => ownerLink(node) },
      { label: "Token", numeric: true, cell: ({ epoch }) => epoch },
      { label: "Ended because", wide: true, cell: ({ detail, reason }) => capitalize(parseStored(detail).summary || reason) },
    ],
  });
}

/**
 * A parked or paused shard cannot be moved. One that an error has parked can be parked on request, which ends its concern.
 * @param {api.Shard} shard
 * @param {api.Dispatcher} current
 */
function actions(shard, current) {
  const group = current.changefeed;
  return [
    shard.parked ? resumeShard(shard, group, shard.name) : !isPaused(group) && dispatcherActions(current),
    !isParkedOnRequest(shard) && parkShard(shard, group),
    buttonLink(href("map", { changefeed: group, dispatcher: current.id }), "Show on map"),
  ];
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function shardPage({ group = "", name = "" }) {
  const result = query("Groups/ListShards", { group, shard: name });
  const shard = result.data?.shards.find((candidate) => candidate.name === name);
  const about = shard && { dispatcher: shard.dispatcher };
  const current = about && query("Dispatchers/GetDispatcher", about).data?.dispatcher;
  const header = pageHeader({
    context: groupLink(group),
    title: ["Shard ", h("bdi", {}, name)],
    status: shard && badge(...shardState(shard, isPaused(group))),
    actions: shard && current && actions(shard, current),
  });
  const content = loaded(result, () => {
    if (!shard || !about) return note("The group has no such shard.");
    return [
      shard.reason &&
        section(isParkedOnRequest(shard) ? "Parked" : "Problem", h("ul", { class: "cards" }, h("li", {}, failure(shard)))),
      !shard.reason && concernsAbout((concern) => concern.group === group && concern.shard === name),
      halves(
        section("State", state(shard, current)),
        section("Placement", loaded(query("Explain/ExplainDispatcher", about, 2), placement)),
      ),
      section("Former owners", loaded(query("Dispatchers/GetHistory", about), formerOwners), "newest first"),
    ];
  });
  return { title: `Shard ${name}`, body: [header, content] };
}
