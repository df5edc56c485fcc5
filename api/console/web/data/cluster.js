// Reads of the cluster's current state.

/** @import * as api from "#api" */
/** @import { Result } from "./cache.js" */
/** @import { Method } from "./client.js" */

import { compareNames } from "../lib/format.js";
import { cached } from "./cache.js";
import { asApiError, call } from "./client.js";
import { noteSeen } from "./seen.js";

/** @type {api.Input<api.ReadOptions>} */
export const STALE = { consistency: "CONSISTENCY_STALE" };
const READ_TIMEOUT_SECONDS = 4;
const MAX_ROWS = 20_000;
const ROWS_PER_SECOND = 1000;

let inContact = true;

/**
 * Reads are linearizable, because only the leader knows leases and progress. Without a leader they fall back to the server's
 * own state, and the response's header says so.
 * @template {Method} M
 * @param {M} method
 * @param {api.Methods[M]["request"]} request
 */
export async function read(method, request) {
  const stale = async () => noteSeen(await call(method, { ...request, read: STALE }));
  if (!inContact) return stale();
  try {
    return noteSeen(await call(method, request, READ_TIMEOUT_SECONDS));
  } catch (error) {
    const { reason, final } = asApiError(error);
    if (final || !reason) throw error;
    return stale();
  }
}

/**
 * Polls a method.
 * @template {Method} M
 * @param {M} method
 * @param {api.Methods[M]["request"]} request
 * @returns {Result<api.Methods[M]["response"]>}
 */
export const query = (method, request, period = 1) => cached([method, request], () => read(method, request), period);

/**
 * Polls the pages of a list, so that the browser can sort and filter it. The longer the list, the rarer its refresh.
 * @template {"Changefeeds/ListChangefeeds" | "Groups/ListGroups" | "Groups/ListShards" | "Tables/ListTables"} M
 * @template T
 * @param {M} method
 * @param {api.Methods[M]["request"]} request
 * @param {(page: api.Methods[M]["response"]) => T[]} rowsOf
 */
export function queryAll(method, request, rowsOf) {
  const load = async () => {
    /** @type {T[]} */
    const rows = [];
    let pageToken = "";
    do {
      const page = await read(method, { ...request, pageSize: 5000, pageToken });
      rows.push(...rowsOf(page));
      pageToken = page.nextPageToken;
    } while (pageToken && rows.length < MAX_ROWS);
    return { rows, truncated: pageToken !== "" };
  };
  const identity = ["all", method, request];
  const known = cached(identity, load, Infinity).data?.rows.length ?? 0;
  return cached(identity, load, 2 + Math.floor(known / ROWS_PER_SECOND));
}

export const changefeedList = () => queryAll("Changefeeds/ListChangefeeds", {}, (page) => page.changefeeds);
export const groupList = () => queryAll("Groups/ListGroups", {}, (page) => page.groups);

/** @param {string} group */
export const shardList = (group) => queryAll("Groups/ListShards", { group }, (page) => page.shards);

/** @param {string} name */
export const isPaused = (name) =>
  query("Groups/GetGroup", { name, settingsOnly: true }, 2).data?.group?.status === "GROUP_STATUS_PAUSED";

/** Pages use the words of replication only once the cluster is known to have a changefeed. */
export const replicates = () => Boolean(query("Changefeeds/ListChangefeeds", { pageSize: 1 }, 2).data?.changefeeds.length);

/** Polls the cluster's status, with each server's own. */
export const clusterStatus = (period = 2) => query("Cluster/GetStatus", { probeMembers: true }, period);

/** Without a leader, the replicated state still calls nodes live and shards running, although no lease is being renewed. */
export const leaderless = () => !inContact;

/** @param {api.Node} node */
export const isWorking = (node) => node.status === "NODE_STATUS_LIVE" && node.lease?.gateOpen === true && !isUnresponsive(node);

/** Polls the status of the server that served the page. */
export function serverStatus() {
  return cached("server", async () => {
    const status = await call("Cluster/GetServerStatus", {}, READ_TIMEOUT_SECONDS);
    inContact = status.inContact;
    return { ...status, receivedAt: Date.now() };
  });
}

/** Polls all agents, and the workers that have not ended, in natural order. A group may have thousands of ended ones. */
export function nodeList() {
  const load = async () => {
    const request = { pageSize: 5000, includeGroups: true, omitEndedWorkers: true };
    let page = await read("Nodes/ListNodes", request);
    const { header, nodes } = page;
    while (page.nextPageToken) {
      page = await read("Nodes/ListNodes", { ...request, pageToken: page.nextPageToken });
      nodes.push(...page.nodes);
    }
    return { header, nodes: nodes.sort((a, b) => compareNames(a.name, b.name)) };
  };
  const known = cached("nodes", load, Infinity).data?.nodes.length ?? 0;
  return cached("nodes", load, 1 + Math.floor(known / ROWS_PER_SECOND));
}

/** @param {string} name A worker's name begins with that of its group. */
export const groupOf = (name) => name.slice(0, Math.max(0, name.indexOf("/")));

/** @param {string} name */
export const nodeNoun = (name) => (groupOf(name) ? "worker" : "node");

/** @param {api.Node} node */
export const hasEnded = (node) => node.status !== "NODE_STATUS_LIVE" && node.status !== "NODE_STATUS_FENCED";

/**
 * Reports whether a live node has sent no heartbeat for half its lease.
 * @param {api.Node} node
 */
export const isUnresponsive = (node) => node.status === "NODE_STATUS_LIVE" && Number(node.lease?.heardAgeMs) > node.leaseMs / 2;
