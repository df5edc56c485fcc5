// What needs attention, what is in progress, and the health of servers, nodes, changefeeds and groups.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { hasEnded, nodeList, query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, duration, gibibytes, plural, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { concernCards, concernList, needsAction } from "../ui/concerns.js";
import { entryList } from "../ui/history.js";
import { changefeedLink, groupLink, link, ownerLink } from "../ui/links.js";
import { changefeedHealth, groupHealth, lag, leaseLeft, nodeStatus, throughput } from "../ui/status.js";
import { bar, columns, loaded, note, pageHeader, pager, section, table, toned } from "../ui/widgets.js";
import { inProgress } from "./progress.js";

/** A missing or stale list of concerns must never read as "healthy". */
function headline() {
  const { data, error } = concernList();
  if (error || data?.header?.stale) return "Cluster health is unknown";
  if (!data) return "Overview";
  const urgent = data.concerns.filter(needsAction).length;
  const more = urgent === data.concerns.length && data.total > urgent ? "At least " : "";
  if (urgent > 0) return `${more}${plural(urgent, "problem")} ${urgent === 1 ? "needs" : "need"} action`;
  return data.total > 0 ? `${plural(data.total, "warning")}, no action needed yet` : "Nothing needs attention";
}

function concerns() {
  const result = concernList();
  const { concerns = [], total = 0 } = result.data ?? {};
  if (result.data && !result.error && total === 0) return undefined;
  const rest = total > concerns.length && note(`${count(total - concerns.length)} more are not shown.`);
  return section("Needs attention", [loaded(result, () => concernCards(concerns)), rest], total > 0 && count(total));
}

function nodes() {
  const result = nodeList();
  const all = result.data?.nodes.filter((node) => !node.group) ?? []; // a group's page lists its workers
  const most = Math.max(...all.map((node) => node.placements));
  const content = loaded(result, () =>
    table(all, {
      key: (node) => node.name,
      empty: "No agent has registered. Changefeeds need one: start it with weir agent.",
      columns: [
        { label: "Node", cell: (node) => ownerLink(node.name) },
        { label: "Status", cell: nodeStatus },
        { label: "Lease left", cell: leaseLeft },
        { label: "Heartbeat", cell: (node) => (node.lease ? `${duration(node.lease.heardAgeMs)} ago` : "–"), numeric: true },
        {
          label: "Dispatchers",
          cell: (node) => [link(href("map", { node: node.name }), count(node.placements)), bar(node.placements / most)],
          numeric: true,
        },
      ],
    }),
  );
  return section(
    "Nodes",
    content,
    all.length > 0 && `${all.filter((node) => !hasEnded(node)).length} of ${all.length} with a lease`,
  );
}

/** @param {number} total */
function groups(total) {
  const content = loaded(query("Groups/ListGroups", { pageSize: 100 }, 2), (list) => [
    table(list.groups, {
      key: (group) => group.id,
      empty: "There is no group.",
      columns: [
        { label: "Group", cell: (group) => groupLink(group.name) },
        { label: "Health", cell: groupHealth },
        { label: "Running shards", cell: (group) => `${count(group.running)} of ${count(group.shards)}`, numeric: true },
        { label: "Workers", cell: (group) => count(group.workers), numeric: true },
      ],
    }),
    list.nextPageToken && note("Use the search to find the other groups."),
  ]);
  return section("Groups", content, count(total));
}

/** @param {api.GetStatusResponse} status */
function counts({ groups, shards, workers, dispatchers, runningOperators }) {
  const replication = `${plural(dispatchers, "dispatcher")}, ${plural(runningOperators, "running operator")}.`;
  if (groups === 0) return replication;
  return `${plural(shards, "shard")}, ${plural(workers, "worker")}. ${Number(dispatchers) > 0 ? replication : ""}`;
}

/** @param {api.ListChangefeedsResponse} list */
function changefeedTable({ changefeeds, nextPageToken }) {
  /** @param {api.Changefeed} changefeed */
  const tables = ({ health }) =>
    [health?.copyCount && plural(health.copyCount, "table"), health?.skippedCount && `${count(health.skippedCount)} skipped`]
      .filter(Boolean)
      .join(", ");
  const rows = table(changefeeds, {
    key: (changefeed) => changefeed.id,
    empty: "There is no changefeed. Create one with weir changefeed create.",
    columns: [
      { label: "Changefeed", cell: (changefeed) => changefeedLink(changefeed.name) },
      { label: "Health", cell: (changefeed) => [changefeedHealth(changefeed), " ", toned("muted", tables(changefeed))] },
      { label: "Lag", cell: lag, numeric: true },
      { label: "Rows/s", cell: throughput, numeric: true },
    ],
  });
  return [rows, pager(nextPageToken)];
}

/**
 * @param {api.Member} member
 * @returns {Child}
 */
function serverState({ reachable, inContact, lagging, entriesBehind, role, voter, error }) {
  if (!reachable) return h("span", { class: "critical", title: error }, "unreachable");
  if (!inContact) return toned("critical", "no leader contact");
  if (lagging) return toned("warning", `${count(entriesBehind)} entries behind`);
  if (role === "ROLE_UNSPECIFIED") return toned("warning", "electing");
  return voter ? word(role) : "non-voter";
}

/** @param {api.Member} member */
function disk({ disk }) {
  if (!disk) return "–";
  const free = `${gibibytes(disk.freeBytes)} free`;
  return disk.state === "DISK_STATE_OK" ? free : toned("critical", `${word(disk.state)}, ${free}`);
}

function servers() {
  const result = query("Cluster/GetStatus", { probeMembers: true }, 2);
  const status = result.data;
  const content = loaded(result, ({ members }) =>
    table(members, {
      key: (member) => member.id,
      empty: "No server is known.",
      columns: [
        { label: "Server", cell: (member) => member.id },
        { label: "State", cell: serverState },
        { label: "Version", cell: (member) => member.version || "–" },
        { label: "Applied", cell: (member) => (member.reachable ? member.appliedIndex : "–"), numeric: true },
        { label: "Disk", cell: disk, numeric: true },
      ],
    }),
  );
  const compared = (status?.members.filter((member) => member.hash).length ?? 0) > 1;
  const hashes = compared && [", ", status?.hashesEqual ? "state hashes equal" : toned("critical", "state hashes differ")];
  return section("Servers", content, status && [`term ${status.term}`, hashes]);
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function overviewPage({ page }) {
  const status = query("Cluster/GetStatus", {}).data;
  const changefeeds = query("Changefeeds/ListChangefeeds", { pageSize: 50, pageToken: page });
  const summary = status ? counts(status) : "\u00a0";
  const title = headline();
  return {
    title,
    body: [
      pageHeader({ title: h("span", { "aria-live": "polite" }, title), summary }),
      columns(
        [concerns(), inProgress(status?.runningOperators ?? 0, changefeeds.data?.changefeeds ?? [])],
        [
          status && status.groups > 0 && groups(status.groups),
          section("Changefeeds", loaded(changefeeds, changefeedTable)),
          nodes(),
          servers(),
        ],
        section("Recent changes", entryList({ limit: 10 })),
      ),
    ],
  };
}
