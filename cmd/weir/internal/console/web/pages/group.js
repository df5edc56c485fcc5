/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { Metric } from "../ui/chart.js" */
/** @import { State } from "../ui/status.js" */
/** @import { View } from "../ui/widgets.js" */

import { groupActions } from "../actions/groups.js";
import { hasEnded, leaderless, nodeList, query, queryAll } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, labels, nonzero, plural, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { charts } from "../ui/chart.js";
import { concernCards } from "../ui/concerns.js";
import { recentEvents } from "../ui/events.js";
import { dispatcherLink, link, ownerLink } from "../ui/links.js";
import { listing, urgency } from "../ui/listing.js";
import { currentRange } from "../ui/range.js";
import { groupState, nodeStatus, runningShards } from "../ui/status.js";
import { badge, buttonLink, caption, halves, loaded, note, pageHeader, section, table, tiles } from "../ui/widgets.js";

/** @type {Metric[]} */
const METRICS = [
  { title: "Running shards", column: "runningShards", unit: "count" },
  { title: "Live workers", column: "workers", unit: "count" },
  { title: "Load per second", column: "rowsPerSecond", unit: "count" },
];

/** @param {string} name */
function workers(name) {
  const content = loaded(nodeList(), ({ nodes }) => {
    const joined = nodes.filter((node) => node.group === name && !hasEnded(node));
    return table(joined, {
      key: (node) => node.name,
      empty: `No worker is live. Start one with weir run ${name} -- COMMAND.`,
      columns: [
        { label: "Worker", wide: true, cell: (node) => ownerLink(node.name) },
        { label: "Status", cell: nodeStatus },
        { label: "Version", cell: (node) => node.version || "–" },
        { label: "Shards", cell: (node) => count(node.placements), numeric: true },
      ],
    });
  });
  return section("Workers", content);
}

/** @type {(shard: api.Shard) => State} */
function shardState({ parked, phase, reason, working }) {
  if (parked) return ["critical", "parked"];
  if (leaderless()) return ["muted", "unknown"];
  if (phase === "PHASE_RUNNING" && !working && reason) return ["warning", "not working"];
  return [phase === "PHASE_RUNNING" && !reason ? "good" : "warning", word(phase)];
}

/** @param {string} group */
function shards(group) {
  const result = queryAll("Groups/ListShards", { group }, (page) => page.shards);
  const content = loaded(result, (list) =>
    listing(list, {
      noun: "shards",
      key: ({ dispatcher }) => dispatcher,
      text: ({ name, node }) => `${name} ${node}`,
      state: shardState,
      empty: note(`The group has no shard. Add some with weir group add ${group}.`),
      columns: [
        {
          label: "Shard",
          wide: true,
          order: ({ name }) => name,
          cell: (shard) => [dispatcherLink(shard.dispatcher, shard.name), caption(shard.detail || shard.reason)],
        },
        { label: "State", order: (shard) => urgency(shardState(shard)), cell: (shard) => badge(...shardState(shard)) },
        { label: "Owner", order: ({ node }) => node, cell: ({ node }) => ownerLink(node) },
        { label: "Load", numeric: true, order: ({ load }) => Number(load), cell: ({ load }) => count(load) },
        { label: "Failures", numeric: true, order: ({ failures }) => failures, cell: ({ failures }) => count(failures) },
        { label: "Token", numeric: true, cell: ({ token }) => nonzero(token) ?? "–" },
      ],
    }),
  );
  return section("Shards", content);
}

/** @param {api.Group} group */
function content(group) {
  const { name, parked } = group;
  const range = currentRange("1h");
  const figures = tiles([
    { label: "Running shards", value: runningShards(group) },
    { label: "Live workers", value: leaderless() ? "–" : count(group.workers) },
    { label: "Parked shards", value: count(parked), tone: parked > 0 ? "critical" : "" },
  ]);
  return [
    concernCards(group.concerns),
    h("div", { key: "figures" }, figures, charts(name, range, METRICS)),
    shards(name),
    halves(
      [workers(name), recentEvents("Recent errors", { group: name, onlyProblems: true }, range)],
      recentEvents("Recent activity", { group: name, kinds: ["request", "node", "resolved"] }, range),
    ),
  ];
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function groupPage({ name = "" }) {
  const result = query("Groups/GetGroup", { name }, 2);
  const group = result.data?.group;
  const required = labels(group?.placement?.require);
  const header = pageHeader({
    context: link(href("groups"), "Groups"),
    title: h("bdi", {}, name),
    status: group && badge(...groupState(group)),
    summary: group && [
      plural(group.shards, group.count > 0 ? "numbered shard" : "named shard"),
      required && `, on workers with ${required}`,
      group.placement?.spreadBy && `, spread by ${group.placement.spreadBy}`,
    ],
    actions: group && [groupActions(group), buttonLink(href("map", { changefeed: name }), "Show on map")],
  });
  return { title: `Group ${name}`, body: [header, loaded(result, () => group && content(group))] };
}
