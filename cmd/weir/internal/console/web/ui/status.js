// Short descriptions of objects, shared by lists and detail pages.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */
/** @import { Tone } from "./widgets.js" */

import { hasEnded, isUnresponsive } from "../data/cluster.js";
import { capitalize, clockTime, count, duration, nonzero, qualified, word } from "../lib/format.js";
import { barrierLink, changefeedLink, commas, dispatcherLink, nodeLink, operatorLink } from "./links.js";
import { bar, toned } from "./widgets.js";

/** @param {api.Node} node */
export function nodeStatus(node) {
  if (hasEnded(node)) return toned(node.status === "NODE_STATUS_GONE" ? "muted" : "warning", word(node.status));
  if (node.status === "NODE_STATUS_FENCED") return toned("warning", "fenced");
  if (isUnresponsive(node)) return toned("warning", "unresponsive");
  if (node.drain) return nonzero(node.drain.confirmedAt) ? toned("muted", "drained") : toned("warning", "draining");
  return toned("", "live");
}

/** @param {api.Node} node */
export function leaseLeft(node) {
  if (!node.lease || hasEnded(node)) return "–";
  const left = Math.min(Number(node.lease.expiresInMs), node.leaseMs);
  return [bar(left / node.leaseMs, left < node.leaseMs / 2 ? "warning" : ""), duration(left)];
}

/** @param {api.Changefeed} changefeed */
export function changefeedHealth({ status, health }) {
  if (status === "CHANGEFEED_STATUS_FAILED") return toned("critical", "failed");
  if (status !== "CHANGEFEED_STATUS_RUNNING") return toned("muted", word(status));
  if (!health) return toned("muted", "unknown");
  /** @type {Partial<Record<api.HealthState, Tone>>} */
  const tones = { HEALTH_STATE_OK: "", HEALTH_STATE_COPYING: "warning", HEALTH_STATE_RETRYING: "warning" };
  return toned(tones[health.state] ?? "critical", word(health.state));
}

/** @param {api.Group} group */
export function groupHealth({ status, health, concerns }) {
  if (status !== "GROUP_STATUS_RUNNING") return toned("muted", health);
  if (concerns.some(({ severity }) => severity === "SEVERITY_ACTION_REQUIRED")) return toned("critical", health);
  return toned(concerns.length > 0 ? "warning" : "", health);
}

/** @param {api.Changefeed} changefeed */
export const lag = ({ health }) => (health && Number(health.lagMs) >= 0 ? duration(health.lagMs) : "–");

/** @param {api.Changefeed} changefeed */
export const throughput = ({ health }) => (health?.rowsPerSecond ? count(health.rowsPerSecond) : "–");

/**
 * @param {Pick<api.TableCopy, "rows" | "total" | "etaMs">} copy
 * @returns {Child}
 */
export function copyProgress({ rows, total, etaMs }) {
  if (!nonzero(total)) return `${count(rows)} rows`;
  const left = nonzero(etaMs) && `, ${duration(etaMs)} left`;
  return [bar(Number(rows) / Number(total), "warning"), `${count(rows)} of about ${count(total)} rows`, left];
}

/** @param {api.TableCopy} copy */
export function copyTitle(copy) {
  const stale = nonzero(copy.staleSinceUnixMs) ? `, stale since ${clockTime(copy.staleSinceUnixMs)}` : "";
  return `Copy of ${qualified(copy.table)}${stale}`;
}

/**
 * @param {api.Operator} operator
 * @returns {Child}
 */
export function operatorTitle({ id, kind, dispatcher, sources, from, to, shard, changefeed, table }) {
  const single = shard
    ? ["shard ", dispatcherLink(dispatcher, `${changefeed}/${table}`)]
    : ["dispatcher ", dispatcherLink(dispatcher)];
  const subject = sources.length > 0 ? ["dispatchers ", commas(sources.map((s) => dispatcherLink(s)))] : single;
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
export const barrierTitle = (barrier) => [barrierLink(barrier, barrierKind(barrier)), " in ", changefeedLink(barrier.changefeed)];

/** @param {api.Barrier} barrier */
export function barrierState({ status, result, stuckAt }) {
  if (status === "BARRIER_STATUS_ENDED") return toned("", result === "BARRIER_RESULT_UNSPECIFIED" ? "ended" : word(result));
  if (status === "BARRIER_STATUS_NEEDS_DECISION") return toned("critical", word(status));
  return nonzero(stuckAt) ? toned("critical", `${word(status)}, stuck`) : toned("warning", word(status));
}
