// The servers and the agents. A group's page lists its workers.

/** @import * as api from "#api" */
/** @import { View } from "../ui/widgets.js" */

import { clusterStatus, isWorking, leaderless, nodeList, replicates } from "../data/cluster.js";
import { bytes, count, duration, labels, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { concernsAbout } from "../ui/concerns.js";
import { recentEvents } from "../ui/events.js";
import { link, ownerLink } from "../ui/links.js";
import { listing, urgency } from "../ui/listing.js";
import { consoleLink } from "../ui/shell.js";
import { nodeState, nodeStatus } from "../ui/status.js";
import { badge, bar, buttonLink, caption, emptyState, loaded, pageHeader, section, table, toned } from "../ui/widgets.js";

function agents() {
  const result = nodeList();
  const rows = result.data?.nodes.filter((node) => !node.group) ?? [];
  if (rows.length === 0 && !replicates()) return undefined;
  const most = Math.max(...rows.map((node) => node.placements));
  const content = loaded(result, () =>
    listing(
      { rows },
      {
        noun: "agents",
        key: ({ name }) => name,
        text: (node) => `${node.name} ${labels(node.labels)}`,
        state: nodeState,
        empty: emptyState("servers", "No agents yet", "Changefeeds need an agent. Start one with weir agent."),
        columns: [
          {
            label: "Agent",
            wide: true,
            order: ({ name }) => name,
            cell: (node) => [ownerLink(node.name), caption(labels(node.labels))],
          },
          { label: "Status", order: (node) => urgency(nodeState(node)), cell: nodeStatus },
          { label: "Version", order: ({ version }) => version, cell: ({ version }) => version || "–" },
          { label: "Heartbeat", cell: ({ lease }) => (lease ? `${duration(lease.heardAgeMs)} ago` : "–"), numeric: true },
          {
            label: replicates() ? "Dispatchers" : "Placements",
            order: ({ placements }) => placements,
            cell: (node) => [link(href("map", { node: node.name }), count(node.placements)), bar(node.placements / most, "busy")],
            numeric: true,
          },
        ],
      },
    ),
  );
  const leases = leaderless() ? "only a leader renews leases" : `${rows.filter(isWorking).length} of ${rows.length} with a lease`;
  return section("Agents", content, rows.length > 0 && leases);
}

/** @param {api.Member} member */
function serverState({ reachable, inContact, lagging, entriesBehind, role, voter }) {
  if (!reachable) return badge("critical", "unreachable");
  if (!inContact) return badge("critical", "no leader");
  if (lagging) return [badge("warning", "lagging"), caption(`${count(entriesBehind)} entries behind`)];
  if (role === "ROLE_UNSPECIFIED") return badge("warning", "electing");
  return badge("good", voter ? word(role) : "non-voter");
}

/** @param {api.Member} member */
function disk({ disk }) {
  if (!disk) return "–";
  const free = `${bytes(disk.freeBytes)} free`;
  return disk.state === "DISK_STATE_OK" ? free : toned("critical", `${word(disk.state)}, ${free}`);
}

function servers() {
  const result = clusterStatus();
  const status = result.data;
  const content = loaded(result, ({ members }) =>
    table(members, {
      key: (member) => member.id,
      empty: "No server is known.",
      columns: [
        { label: "Server", wide: true, cell: (member) => [consoleLink(member) ?? member.id, caption(member.address)] },
        { label: "State", cell: serverState },
        { label: "Version", cell: (member) => member.version || "–" },
        { label: "Applied index", cell: (member) => (member.reachable ? member.appliedIndex : "–"), numeric: true },
        { label: "Disk", cell: disk, numeric: true },
      ],
    }),
  );
  const compared = (status?.members.filter((member) => member.hash).length ?? 0) > 1;
  return section(
    "Servers",
    content,
    compared && (status?.hashesEqual ? "state hashes equal" : badge("critical", "state hashes differ")),
  );
}

/** @returns {View} */
export function clusterPage() {
  const status = clusterStatus().data;
  const summary = status ? `Term ${status.term}, feature level ${status.level}` : "\u00a0";
  return {
    title: "Cluster",
    body: [
      pageHeader({ title: "Cluster", summary, actions: buttonLink(href("log"), "Raft log") }),
      concernsAbout(({ changefeed, group }) => !changefeed && !group),
      servers(),
      agents(),
      recentEvents("Elections and node changes", { kinds: ["leader", "node"] }),
    ],
  };
}
