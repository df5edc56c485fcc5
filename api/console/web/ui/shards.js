// The state of shards: a badge, the failure, and a map in the colours of their workers.

/** @import * as api from "#api" */
/** @import { State } from "./status.js" */

import { leaderless } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, count, duration, nonzero, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { moment } from "../lib/time.js";
import { ownerStyle } from "./owners.js";
import { caption } from "./widgets.js";

/** Up to this many shards, each cell of the map is a link. More are drawn as one shape per worker, which is far cheaper. */
const MAX_LINKED = 512;

/** @type {(shard: api.Shard) => State} */
export function shardState({ parked, phase, reason, working }) {
  if (parked) return ["critical", "parked"];
  if (leaderless()) return ["muted", "unknown"];
  if (phase === "PHASE_ABSENT") return ["warning", reason ? "failing" : "no owner"];
  if (phase === "PHASE_RUNNING" && !working && reason) return ["warning", "not working"];
  return [phase === "PHASE_RUNNING" && !reason ? "good" : "warning", word(phase)];
}

/** @param {api.Shard} shard */
function nextAttempt({ nextAttemptUnixMs, parked, phase }) {
  if (parked) return "It stays parked until the group is resumed.";
  if (!nonzero(nextAttemptUnixMs)) return phase === "PHASE_ABSENT" ? "Next attempt: as soon as a worker can take it." : "";
  return `Next attempt: ${moment(nextAttemptUnixMs)}, in ${duration(Math.max(0, Number(nextAttemptUnixMs) - Date.now()))}.`;
}

/**
 * Shows a shard's error, and when it is tried again.
 * @param {api.Shard} shard
 */
export function failure(shard) {
  const { reason, error, detail, failures } = shard;
  return [
    h("p", { "data-part": "error" }, capitalize(error || detail || reason)),
    caption(h("code", {}, reason), failures > 1 && ` Failed ${count(failures)} times in a row.`, " ", nextAttempt(shard)),
  ];
}

/**
 * @param {string} group
 * @param {api.Shard} shard
 */
function cell(group, shard) {
  const { name, node } = shard;
  const [tone, state] = shardState(shard);
  const style = node ? ownerStyle(node) : undefined;
  const title = `Shard ${name}: ${state}${node && ` on ${node}`}`;
  return h("a", {
    key: name,
    href: href("shard", { group, name }),
    class: tone === "good" ? "" : "troubled",
    title,
    "aria-label": title,
    "data-label": tone === "good" ? style?.label : "!",
    style: style && { background: style.fill, color: style.ink },
  });
}

/** @type {WeakMap<api.Shard[], Map<string, string>>} A page is rendered far more often than its shards change. */
const outlines = new WeakMap();

/** @param {api.Shard[]} shards */
function denseMap(shards) {
  const columns = Math.ceil(Math.sqrt(6 * shards.length));
  let byOwner = outlines.get(shards);
  if (!byOwner) {
    byOwner = new Map();
    for (const [i, shard] of shards.entries()) {
      const owner = shardState(shard)[0] === "good" ? shard.node : "";
      byOwner.set(owner, `${byOwner.get(owner) ?? ""}M${i % columns} ${Math.floor(i / columns)}h.85v.85h-.85z`);
    }
    outlines.set(shards, byOwner);
  }
  const paths = [...byOwner].map(([owner, d]) =>
    h("path", { key: owner, d, style: { fill: owner ? ownerStyle(owner).fill : "var(--ink)" } }),
  );
  const viewBox = `0 0 ${columns} ${Math.ceil(shards.length / columns)}`;
  return [
    h("svg", { viewBox, role: "img", "aria-label": "The shards, in the colours of their workers" }, paths),
    byOwner.has("") && caption("Shards that are not working have the colour of the text."),
  ];
}

/**
 * @param {string} group
 * @param {api.Shard[]} shards
 */
export const shardMap = (group, shards) =>
  h("div", { class: "shard-map" }, shards.length > MAX_LINKED ? denseMap(shards) : shards.map((shard) => cell(group, shard)));
