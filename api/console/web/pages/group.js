/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { Metric } from "../ui/chart.js" */
/** @import { View } from "../ui/widgets.js" */

import { cancelBarrier, groupActions, resumeShard } from "../actions/groups.js";
import { leaderless, nodeList, query, shardList } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { againstLimit, count, duration, labels, nonzero, plural } from "../lib/format.js";
import { href } from "../lib/route.js";
import { groupBarrierTable, missingShards } from "../ui/barriers.js";
import { charts, wasMeasured } from "../ui/chart.js";
import { concernCards } from "../ui/concerns.js";
import { recentEvents } from "../ui/events.js";
import { groupBarrierLink, link, ownerLink, shardLink } from "../ui/links.js";
import { listing, urgency } from "../ui/listing.js";
import { currentRange } from "../ui/range.js";
import { failure, isParkedOnRequest, shardColumns, shardMap, shardState } from "../ui/shards.js";
import { groupState, lagTone, nodeState, nodeStatus, runningShards } from "../ui/status.js";
import {
  badge,
  bar,
  buttonLink,
  caption,
  halves,
  loaded,
  note,
  pageHeader,
  section,
  table,
  tiles,
  toned,
  toolbar,
} from "../ui/widgets.js";

const [SHOWN_WORKERS, SHOWN_FAILURES, SHOWN_BARRIERS] = [50, 3, 5];

/** @type {Metric[]} */
const METRICS = [
  { title: "Healthy shards", column: "runningShards", unit: "count" },
  { title: "Live workers", column: "workers", unit: "count" },
  { title: "Load per second", column: "rowsPerSecond", unit: "count" },
];

/**
 * Lists a worker's labels, and those that the group requires and the worker lacks.
 * @param {api.Node} node
 * @param {Record<string, string>} required
 */
function workerLabels(node, required) {
  const lacking = Object.entries(required).filter(([key, value]) => node.labels[key] !== value);
  return [
    labels(node.labels) || "–",
    lacking.length > 0 && caption(toned("critical", `lacks ${labels(Object.fromEntries(lacking))}`)),
  ];
}

/** @param {api.Group} group */
function workers({ name, placement }) {
  /** @type {Map<string, number>} */
  const loads = new Map();
  for (const { node, load } of shardList(name).data?.rows ?? []) loads.set(node, (loads.get(node) ?? 0) + Number(load));
  const content = loaded(nodeList(), ({ nodes }) => {
    const joined = nodes.filter((node) => node.group === name);
    const most = joined.reduce((max, { placements }) => Math.max(max, placements), 0);
    const shown = joined.toSorted((a, b) => urgency(nodeState(a)) - urgency(nodeState(b))).slice(0, SHOWN_WORKERS);
    const rows = table(shown, {
      key: (node) => node.name,
      empty: `No worker is live. Start one with weir run ${name} -- COMMAND.`,
      columns: [
        { label: "Worker", wide: true, cell: (node) => [ownerLink(node.name), caption(node.address)] },
        { label: "Status", cell: nodeStatus },
        { label: "Labels", cell: (node) => workerLabels(node, placement?.require ?? {}) },
        { label: "Version", cell: (node) => node.version || "–" },
        { label: "Heartbeat", cell: ({ lease }) => (lease ? `${duration(lease.heardAgeMs)} ago` : "–"), numeric: true },
        { label: "Shards", cell: ({ placements }) => [count(placements), bar(placements / most, "busy")], numeric: true },
        { label: "Total load", cell: (node) => count(loads.get(node.name) ?? 0), numeric: true },
      ],
    });
    const rest = joined.length - shown.length;
    return [
      rows,
      rest > 0 && note(`Workers with a problem come first. List the other ${count(rest)} with weir group get ${name}.`),
    ];
  });
  return section("Workers", content);
}

/**
 * Shows the first few of some shards as cards.
 * @param {string} title
 * @param {string} group
 * @param {(shard: api.Shard) => boolean} selects
 */
function shardCards(title, group, selects) {
  const { rows = [] } = shardList(group).data ?? {};
  const selected = rows.filter(selects);
  const card = (/** @type {api.Shard} */ shard) =>
    h(
      "li",
      { key: shard.name },
      h("h3", {}, "Shard ", shardLink(group, shard.name)),
      failure(shard),
      shard.parked && toolbar(resumeShard(shard, group, shard.name)),
    );
  const cards = selected.slice(0, SHOWN_FAILURES).map(card);
  const rest = selected.length - cards.length;
  return cards.length > 0 && section(title, h("ul", { class: "cards" }, cards), rest > 0 && `and ${count(rest)} more`);
}

/** @param {api.Group} group */
function shards({ name: group, status }) {
  const content = loaded(shardList(group), (list) =>
    listing(list, {
      noun: "shards",
      key: ({ dispatcher }) => dispatcher,
      text: ({ name, node }) => `${name} ${node}`,
      state: (shard) => shardState(shard, status === "GROUP_STATUS_PAUSED"),
      empty: note(`The group has no shard. Add some with weir group add ${group}.`),
      columns: Object.values(shardColumns(group)),
    }),
  );
  return section("Shards", content, "open a shard to move, park or resume it");
}

/** @param {api.Group} group */
function whyLagIsUnknown({ name, status }) {
  if (leaderless()) return "only a leader knows it";
  if (status === "GROUP_STATUS_PAUSED") return "the group is paused";
  const isAwaited = (/** @type {api.Shard} */ shard) => shard.lagMs === undefined && !isParkedOnRequest(shard);
  const [first, ...others] = shardList(name).data?.rows.filter(isAwaited) ?? [];
  if (!first) return "it has not been measured yet";
  const rest = others.length > 0 ? ` and ${count(others.length)} more` : "";
  return `not measured for shard ${first.name} (${shardState(first)[1]})${rest}`;
}

/** @param {api.Group} group */
function lagTile(group) {
  const { lag } = group;
  if (!lag) return tiles([{ label: "Lag", value: "unknown", detail: whyLagIsUnknown(group) }]);
  const [value, limit] = againstLimit(lag.lagMs, lag.limitMs);
  return tiles([{ label: "Lag", value, detail: `in shard ${lag.shard}, limit ${limit}`, tone: lagTone(lag) }]);
}

/**
 * Shows the lag if the workers measure it or have done so, and what the group's health rests on.
 * @param {api.Group} group
 * @param {ReturnType<typeof currentRange>} range
 */
function watchers(group, range) {
  const { name, lag, highestLags, watchedBy, unwatched } = group;
  const limitMs = nonzero((lag ?? highestLags[0])?.limitMs);
  /** @type {Metric} */
  const metric = { title: "Lag", column: "lagSeconds", unit: "seconds", threshold: limitMs ? Number(limitMs) / 1000 : undefined };
  const names = watchedBy.map((watcher) => watcher.replaceAll("_", " ")).join(", ");
  return h(
    "div",
    { key: "watchers" },
    (lag || watchedBy.includes("lag") || wasMeasured(name, range, metric.column)) && [
      lagTile(group),
      charts(name, range, [metric]),
    ],
    names && note(`Watched by: ${names}. ${unwatched}`),
  );
}

/** @param {api.Group} group */
function barriers({ name, barrier }) {
  const ended =
    query("Groups/ListGroupBarriers", { group: name }, 5).data?.barriers.filter(({ endedAt }) => nonzero(endedAt)) ?? [];
  return [
    barrier &&
      section(
        "Barrier",
        [
          h(
            "p",
            {},
            groupBarrierLink(barrier),
            ` has been open for ${duration(barrier.openMs)}, and waits for ${barrier.waitsFor}.`,
          ),
          missingShards(barrier),
        ],
        cancelBarrier(barrier),
      ),
    ended.length > 0 &&
      section(
        "Past barriers",
        groupBarrierTable(ended.slice(0, SHOWN_BARRIERS)),
        link(href("barriers", { group: name }), "View all"),
      ),
  ];
}

/** @param {api.Group} group */
function watermarkTile({ watermark, watermarkHolder }) {
  const tile = { label: "Watermark", value: watermark, detail: watermarkHolder?.detail };
  return (Number(watermark) > 0 || watermarkHolder) && h("div", { key: "watermark" }, tiles([tile]));
}

/** @param {string} group A shard can run without being healthy, for example if only its lag cannot be measured. */
function runningWithProblem(group) {
  const rows = shardList(group).data?.rows.filter(({ phase, working }) => phase === "PHASE_RUNNING" && !working) ?? [];
  return rows.length > 0 && !leaderless() ? `${count(rows.length)} more running with a problem` : undefined;
}

/** @param {api.Group} group */
function content(group) {
  const [open, past] = barriers(group);
  const { name, parked, parkedOnRequest } = group;
  const range = currentRange("1h");
  const figures = tiles([
    { label: "Healthy shards", value: runningShards(group), detail: runningWithProblem(name) },
    { label: "Live workers", value: leaderless() ? "–" : count(group.workers) },
    { label: "Parked shards", value: count(parked), tone: parked > parkedOnRequest ? "critical" : "" },
  ]);
  return [
    concernCards(group.concerns),
    open,
    watermarkTile(group),
    watchers(group, range),
    workers(group),
    group.shards > 0 &&
      section(
        "Map",
        loaded(shardList(name), ({ rows }) => shardMap(name, rows, group.status === "GROUP_STATUS_PAUSED")),
        "in the colours of the workers",
      ),
    shardCards("Shards with a problem", name, (shard) => shard.reason !== "" && !isParkedOnRequest(shard)),
    shardCards("Parked on request", name, isParkedOnRequest),
    h("div", { key: "figures" }, figures, charts(name, range, METRICS)),
    shards(group),
    past,
    halves(
      recentEvents("Recent errors", { group: name, onlyProblems: true }, range),
      recentEvents("Recent activity", { group: name, kinds: ["request", "node", "barrier", "resolved"] }, range),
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
      group.protected && ", protected from removal",
    ],
    actions: group && [groupActions(group), buttonLink(href("map", { changefeed: name }), "Owners over time")],
  });
  return { title: `Group ${name}`, body: [header, loaded(result, () => group && content(group))] };
}
