// The state of shards: a badge, the failure, and a map in the colours of their workers.

/** @import * as api from "#api" */
/** @import { State } from "./status.js" */
/** @import { Column } from "./widgets.js" */

import { isPaused, leaderless } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, count, duration, nonzero, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { moment } from "../lib/time.js";
import { ownerLink, shardLink } from "./links.js";
import { urgency } from "./listing.js";
import { ownerStyle } from "./owners.js";
import { badge, caption, toned } from "./widgets.js";

/** Up to this many shards, each cell of the map is a link. More are drawn as one shape per worker, which is far cheaper. */
const MAX_LINKED = 512;

/** @type {Record<string, string | undefined>} A shard with one of these problems may well be doing its work. */
const LAG_PROBLEMS = { SHARD_LAGGING: "lagging", SHARD_LAG_UNKNOWN: "lag unknown" };

/** @param {api.Shard} shard */
export const isParkedOnRequest = ({ parked, reason }) => parked && reason === "PARKED_ON_REQUEST";

/**
 * @param {api.Shard} shard
 * @param {boolean} paused Whether its group is.
 * @returns {State}
 */
export function shardState(shard, paused = false) {
  const { parked, phase, reason, working } = shard;
  if (parked) return [isParkedOnRequest(shard) ? "muted" : "critical", "parked"];
  if (paused && phase === "PHASE_ABSENT") return ["muted", "paused"];
  if (leaderless()) return ["muted", "unknown"];
  if (phase === "PHASE_ABSENT") return ["warning", reason ? "failing" : "no owner"];
  if (phase === "PHASE_RUNNING" && !working && reason) return ["warning", LAG_PROBLEMS[reason] ?? "not working"];
  return [phase === "PHASE_RUNNING" && !reason ? "good" : "warning", word(phase)];
}

/** @param {api.Shard} shard */
function nextAttempt({ nextAttemptUnixMs, parked, phase }) {
  if (parked) return "It stays parked until you resume this shard.";
  if (!nonzero(nextAttemptUnixMs)) return phase === "PHASE_ABSENT" ? "Next attempt: as soon as a worker can take it." : "";
  return `Next attempt: ${moment(nextAttemptUnixMs)}, in ${duration(Math.max(0, Number(nextAttemptUnixMs) - Date.now()))}.`;
}

/** @param {api.Shard} shard */
function problem(shard) {
  const { reason, error, detail } = shard;
  return isParkedOnRequest(shard) ? `Parked on request ${detail}`.trim() : capitalize(error || detail || reason);
}

/**
 * Shows a shard's error, and when it is tried again.
 * @param {api.Shard} shard
 */
export function failure(shard) {
  const { reason, failures } = shard;
  return [
    h("p", { "data-part": "error" }, problem(shard)),
    caption(h("code", {}, reason), failures > 1 && ` Failed ${count(failures)} times in a row.`, " ", nextAttempt(shard)),
  ];
}

/**
 * Returns the columns that lists of a group's shards choose from.
 * @param {string} group
 * @returns {Record<"shard" | "state" | "worker" | "lag" | "load" | "failures" | "token", Column<api.Shard>>}
 */
export function shardColumns(group) {
  const paused = isPaused(group);
  return {
    shard: {
      label: "Shard",
      wide: true,
      order: ({ name }) => name,
      cell: (shard) => [shardLink(group, shard.name), caption(problem(shard))],
    },
    state: {
      label: "State",
      order: (shard) => urgency(shardState(shard, paused)),
      cell: (shard) => badge(...shardState(shard, paused)),
    },
    worker: { label: "Worker", order: ({ node }) => node, cell: ({ node }) => ownerLink(node) },
    lag: { label: "Lag", numeric: true, order: ({ lagMs }) => Number(lagMs ?? -1), cell: (shard) => shardLag(shard) ?? "–" },
    load: { label: "Total load", numeric: true, order: ({ load }) => Number(load), cell: ({ load }) => count(load) },
    failures: { label: "Failures", numeric: true, order: ({ failures }) => failures, cell: ({ failures }) => count(failures) },
    token: { label: "Token", numeric: true, cell: ({ token }) => nonzero(token) ?? "–" },
  };
}

/** @param {api.Shard} shard */
export const shardLag = ({ lagMs, reason }) =>
  lagMs ? toned(reason === "SHARD_LAGGING" ? "critical" : "", duration(lagMs)) : undefined;

/**
 * @param {string} group
 * @param {api.Shard} shard
 * @param {boolean} paused
 */
function cell(group, shard, paused) {
  const { name, node } = shard;
  const [tone, state] = shardState(shard, paused);
  const style = node ? ownerStyle(node) : undefined;
  const title = `Shard ${name}: ${state}${node && ` on ${node}`}`;
  return h("a", {
    key: name,
    href: href("shard", { group, name }),
    class: tone === "good" ? "" : "troubled",
    title,
    "aria-label": title,
    "data-label": tone === "good" ? style?.label : tone === "muted" ? "–" : "!",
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
 * @param {boolean} paused
 */
export const shardMap = (group, shards, paused) =>
  h(
    "div",
    { class: "shard-map" },
    shards.length > MAX_LINKED ? denseMap(shards) : shards.map((shard) => cell(group, shard, paused)),
  );
