// Reads of the cluster's current state.

/** @import * as api from "#api" */
/** @import { Result } from "./cache.js" */
/** @import { Method } from "./client.js" */

import { compareNames } from "../lib/format.js";
import { cached } from "./cache.js";
import { asApiError, call } from "./client.js";

/** @type {api.Input<api.ReadOptions>} */
export const STALE = { consistency: "CONSISTENCY_STALE" };
const READ_TIMEOUT_SECONDS = 4;

let inContact = true;

/**
 * Polls a method. Reads are linearizable, because only the leader knows leases and progress. Without a leader they fall back
 * to the server's own state, and the response's header says so.
 * @template {Method} M
 * @param {M} method
 * @param {api.Methods[M]["request"]} request
 * @returns {Result<api.Methods[M]["response"]>}
 */
export function query(method, request, period = 1) {
  const stale = () => call(method, { ...request, read: STALE });
  const load = async () => {
    if (!inContact) return stale();
    try {
      return await call(method, request, READ_TIMEOUT_SECONDS);
    } catch (error) {
      const { reason, final } = asApiError(error);
      if (final || !reason) throw error;
      return stale();
    }
  };
  return cached([method, request], load, period);
}

/** Polls the status of the server that served the page. */
export function serverStatus() {
  return cached("server", async () => {
    const status = await call("Cluster/GetServerStatus", {}, READ_TIMEOUT_SECONDS);
    inContact = status.inContact;
    return { ...status, receivedAt: Date.now() };
  });
}

/** Polls the nodes, in natural order. */
export function nodeList() {
  const result = query("Nodes/ListNodes", { pageSize: 5000, includeGroups: true });
  result.data?.nodes.sort((a, b) => compareNames(a.name, b.name));
  return result;
}

/** @param {api.Node} node */
export const hasEnded = (node) => node.status !== "NODE_STATUS_LIVE" && node.status !== "NODE_STATUS_FENCED";

/**
 * Reports whether a live node has sent no heartbeat for half its lease.
 * @param {api.Node} node
 */
export const isUnresponsive = (node) => node.status === "NODE_STATUS_LIVE" && Number(node.lease?.heardAgeMs) > node.leaseMs / 2;
