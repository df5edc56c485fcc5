// The filters and the legend above the map.

/** @import { Ownership, Table } from "../data/ownership.js" */
/** @import { Params } from "../lib/route.js" */
/** @import { Troubles } from "./trouble.js" */

import { hasEnded, replicates } from "../data/cluster.js";
import { h, inputValue } from "../lib/dom.js";
import { compareNames, count } from "../lib/format.js";
import { setParams } from "../lib/route.js";
import { COLOURS, chip } from "../ui/owners.js";
import { nodeStatus } from "../ui/status.js";
import { button, select, toned, toolbar } from "../ui/widgets.js";
import { RECENT_MS } from "./paint.js";
import { symbol, TROUBLES } from "./trouble.js";

/** The zoom levels, in pixels per cell. */
const CELLS = [4, 6, 10, 16, 24, 32];

/**
 * Resolves the parameters, and chooses the zoom and colouring that suit the cluster where they are not given.
 * @param {Ownership | undefined} ownership
 * @param {Params} params
 */
export function mapSettings(ownership, { changefeed, table = "", cell, colour }) {
  /** @type {Table[]} */
  const tables = [];
  const text = table.toLowerCase();
  let spans = 0;
  for (const [name, all] of ownership?.changefeeds ?? []) {
    if (changefeed && name !== changefeed) continue;
    for (const candidate of all.values()) {
      if (text && !candidate.label.toLowerCase().includes(text)) continue;
      tables.push(candidate);
      spans += candidate.spans.length;
    }
  }
  const fitting = spans <= 1000 ? 24 : spans <= 5000 ? 16 : 10;
  // Each group has all colours to itself, and so have the agents.
  const live = [...(ownership?.nodes.values() ?? [])].filter((node) => !hasEnded(node));
  const fleets = Map.groupBy(live, ({ group }) => group);
  const shown = fleets.has(changefeed ?? "") && changefeed ? [] : (fleets.get("") ?? []);
  return {
    tables,
    cell: CELLS.find((size) => size === Number(cell)) ?? fitting,
    changesOnly: colour ? colour === "changes" : shown.length > COLOURS,
  };
}

/**
 * @param {Ownership | undefined} ownership
 * @param {Params} params
 * @param {ReturnType<typeof mapSettings>} settings
 */
export function filters(ownership, { changefeed = "", table = "", view }, { cell, changesOnly }) {
  const names = [...new Set([...(ownership?.changefeeds.keys() ?? []), changefeed])].filter(Boolean).sort(compareNames);
  const oninput = (/** @type {Event} */ event) => setParams({ table: inputValue(event) });
  /** @type {(symbol: string, label: string, size: number | undefined) => ReturnType<typeof h>} */
  const zoom = (symbol, label, size) =>
    button(symbol, () => size && setParams({ cell: String(size) }), { "aria-label": label, "aria-disabled": !size });
  const list = view === "list";
  const [label, all] = replicates() ? ["Changefeed", "All changefeeds and groups"] : ["Group", "All groups"];
  return toolbar(
    select(label, "changefeed", changefeed, [["", all], ...names.map((name) => [name, name])]),
    (replicates() || table) &&
      h("input", { type: "search", "aria-label": "Filter tables", placeholder: "Filter tables", value: table, oninput }),
    button("List view", () => setParams({ view: list ? "" : "list", page: "" }), { "aria-pressed": list }),
    !list && [
      select("Colouring", "colour", changesOnly ? "changes" : "owners", [
        ["owners", "Colour all owners"],
        ["changes", "Colour changes only"],
      ]),
      zoom("−", "Zoom out", CELLS[CELLS.indexOf(cell) - 1]),
      zoom("+", "Zoom in", CELLS[CELLS.indexOf(cell) + 1]),
    ],
  );
}

/**
 * @param {Ownership} ownership
 * @param {Table[]} tables
 * @param {string | undefined} highlighted
 * @param {Troubles | undefined} troubles
 */
export function legend(ownership, tables, highlighted, troubles) {
  /** @type {Map<string, number>} */
  const owned = new Map();
  for (const table of tables) for (const { node } of table.spans) owned.set(node, (owned.get(node) ?? 0) + 1);
  const names = new Set(tables.map(({ changefeed }) => changefeed));
  const onlyGroups = tables.length > 0 ? tables.every(({ shard }) => shard) : !replicates();
  // Autoscaled workers that have ended would crowd out the others.
  const nodes = [...ownership.nodes.values()]
    .filter((node) => (node.group ? !hasEnded(node) && names.has(node.group) : !onlyGroups))
    .sort((a, b) => compareNames(a.name, b.name));
  const owners = nodes.map((node) => {
    const { name } = node;
    const status = (node.status !== "NODE_STATUS_LIVE" || node.drain) && [" ", nodeStatus(node)];
    const label = [chip(name), h("bdi", {}, name), " ", toned("muted", count(owned.get(name) ?? 0)), status];
    return button(label, () => setParams({ node: name === highlighted ? "" : name }), {
      key: name,
      "aria-pressed": name === highlighted,
    });
  });
  const marks = Object.entries({
    absent: `${count(owned.get("") ?? 0)} absent`,
    starting: "starting",
    stopping: "stopping",
    suspect: "unresponsive or fenced",
    moved: "previous owner",
    created: onlyGroups ? "new shard" : "new span",
  }).map(([mark, text]) => h("li", {}, h("span", { class: `mark ${mark}` }), text));
  const symbols =
    troubles &&
    TROUBLES.map(
      (trouble, i) =>
        (trouble.ofShards || !onlyGroups) && h("li", {}, symbol(trouble), `${count(troubles.counts[i] ?? 0)} ${trouble.state}`),
    );
  return h(
    "div",
    { class: "legend" },
    h("div", { role: "group", "aria-label": onlyGroups ? "Shards per worker" : "Dispatchers per node" }, owners),
    h(
      "ul",
      { "aria-label": "Marks", title: `Changes stay marked for ${RECENT_MS / 1000} s.` },
      symbols ?? h("li", {}, "stalls and lag unknown"),
      marks,
    ),
  );
}
