// Short descriptions of objects, shared by lists and detail pages.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */
/** @import { Tone } from "./widgets.js" */

import { hasEnded, isUnresponsive, leaderless } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { bytes, capitalize, count, duration, nonzero, position, word } from "../lib/format.js";
import { barrierLink, changefeedLink, commas, dispatcherLink, nodeLink, operatorLink, shardLink } from "./links.js";
import { badge, bar, toned } from "./widgets.js";

/** @typedef {[tone: Tone, text: string]} State */

/**
 * @param {api.Node} node
 * @returns {State}
 */
export function nodeState(node) {
  if (hasEnded(node)) return [node.status === "NODE_STATUS_GONE" ? "muted" : "warning", word(node.status)];
  if (node.status === "NODE_STATUS_FENCED") return ["warning", "fenced"];
  if (isUnresponsive(node)) return ["warning", "unresponsive"];
  if (node.drain) return nonzero(node.drain.confirmedAt) ? ["muted", "drained"] : ["busy", "draining"];
  if (!node.lease || leaderless()) return ["muted", "unconfirmed"];
  return node.lease.gateOpen ? ["good", "live"] : ["warning", "not writing"];
}

/** @param {api.Node} node */
export const nodeStatus = (node) => badge(...nodeState(node));

/** @param {api.Node} node */
export function leaseLeft(node) {
  if (!node.lease || hasEnded(node) || leaderless()) return "–";
  const left = Math.min(Number(node.lease.expiresInMs), node.leaseMs);
  return [bar(left / node.leaseMs, left < node.leaseMs / 2 ? "warning" : ""), duration(left)];
}

/**
 * @param {api.Changefeed} changefeed
 * @returns {State}
 */
export function changefeedState({ status, health }) {
  if (status === "CHANGEFEED_STATUS_FAILED") return ["critical", "failed"];
  if (status !== "CHANGEFEED_STATUS_RUNNING") return ["muted", word(status)];
  if (!health || leaderless()) return ["muted", "unknown"];
  /** @type {Partial<Record<api.HealthState, Tone>>} */
  const tones = { HEALTH_STATE_OK: "good", HEALTH_STATE_COPYING: "busy", HEALTH_STATE_RETRYING: "warning" };
  return [tones[health.state] ?? "critical", word(health.state)];
}

/**
 * @param {api.Group} group
 * @returns {State}
 */
export function groupState({ status, health, concerns }) {
  if (status !== "GROUP_STATUS_RUNNING") return ["muted", health];
  if (leaderless() || health === "unknown") return ["muted", "unknown"];
  if (concerns.some(({ severity }) => severity === "SEVERITY_ACTION_REQUIRED")) return ["critical", health];
  return [health === "ok" ? "good" : "warning", health];
}

/** @param {api.Group} group */
export const runningShards = ({ running, shards }) => (leaderless() ? "–" : `${count(running)} of ${count(shards)}`);

/**
 * @param {api.GroupLag} lag
 * @returns {Tone}
 */
export const lagTone = ({ lagMs, limitMs }) => (nonzero(limitMs) && Number(lagMs) > Number(limitMs) ? "critical" : "");

/** @param {{ source: string }} changefeed Only a PostgreSQL source has a slot, and can be copied or verified. */
export const readsPostgres = ({ source }) => /^postgres(ql)?:/.test(source);

/** @param {api.Changefeed} changefeed */
export const lag = ({ health }) =>
  health && Number(health.lagMs) >= 0 ? toned(health.lagging ? "critical" : "", duration(health.lagMs)) : "–";

/** @param {api.Changefeed} changefeed */
export function retainedWal({ health }) {
  const source = health?.source;
  if (!source || !nonzero(source.observedUnixMs) || source.stale) return "–";
  if (source.walStatus === "lost" || source.walStatus === "missing") return toned("critical", `slot ${source.walStatus}`);
  return bytes(source.retainedBytes);
}

/** @param {api.Changefeed} changefeed */
export const throughput = ({ health }) => (health?.rowsPerSecond ? count(health.rowsPerSecond) : "–");

/**
 * @param {Pick<api.TableCopy, "rows" | "total" | "etaMs">} copy
 * @returns {Child}
 */
export function copyProgress({ rows, total, etaMs }) {
  if (Number(total) <= Number(rows)) return `${count(rows)} rows so far`;
  const left = nonzero(etaMs) && `, ${duration(etaMs)} left`;
  const done = Number(rows) / Number(total);
  return [bar(done, "busy"), `${count(rows)} of about ${count(total)} rows (${Math.floor(100 * done)}%)`, left];
}

/**
 * @param {api.Operator} operator
 * @returns {Child}
 */
export function operatorTitle({ id, kind, dispatcher, sources, from, to, shard, changefeed, table }) {
  const single = shard
    ? ["shard ", shardLink(changefeed, table, `${changefeed}/${table}`)]
    : ["dispatcher ", dispatcherLink(dispatcher), table && [" (", h("bdi", {}, table), ")"]];
  const merged = shard
    ? [single, ` and ${count(sources.length - 1)} more`]
    : ["dispatchers ", commas(sources.map((s) => dispatcherLink(s)))];
  const subject = sources.length > 0 ? merged : single;
  const origin = from && [kind === "OPERATOR_KIND_MOVE" ? " from " : " on ", nodeLink(from)];
  return [operatorLink(id, capitalize(word(kind))), " of ", subject, origin, to && [" to ", nodeLink(to)]];
}

/** @param {api.Operator} operator */
export function operatorState({ result, stuckAt, aborting }) {
  if (result !== "OPERATOR_RESULT_UNSPECIFIED") return toned(result === "OPERATOR_RESULT_FAILED" ? "warning" : "", word(result));
  return nonzero(stuckAt) ? toned("critical", "stuck") : toned("warning", aborting ? "aborting" : "running");
}

/** @param {api.Barrier} barrier */
export const barrierKind = ({ at }) => (at?.stage === "STAGE_DDL" ? "Schema change" : "Sync point");

/**
 * @param {api.Barrier} barrier
 * @returns {Child}
 */
export const barrierTitle = (barrier) => [
  barrierLink(barrier, `${barrierKind(barrier)} at ${position(barrier.at)}`),
  " in ",
  changefeedLink(barrier.changefeed),
];

/** @param {api.Barrier} barrier */
export function barrierState({ status, result, stuckAt }) {
  if (status === "BARRIER_STATUS_ENDED") return toned("", result === "BARRIER_RESULT_UNSPECIFIED" ? "ended" : word(result));
  if (status === "BARRIER_STATUS_NEEDS_DECISION") return toned("critical", word(status));
  return nonzero(stuckAt) ? toned("critical", `${word(status)}, stuck`) : toned("warning", word(status));
}

/** @param {api.GroupBarrier} barrier */
export function groupBarrierState({ state, canceling }) {
  const text = canceling ? "canceling" : state.replace("GROUP_BARRIER_STATE_", "").toLowerCase();
  return toned(state === "GROUP_BARRIER_STATE_COMPLETED" ? "" : "warning", text);
}
