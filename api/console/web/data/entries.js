// Reads of the retained log. They are stale reads, which need no leader.

/** @import * as api from "#api" */
/** @typedef {{ filter?: api.Input<api.ChangeFilter>, from?: number, to?: number, limit: number, afterWatch?: boolean }} Scope */

import { cached } from "./cache.js";
import { ApiError, asApiError, call } from "./client.js";
import { STALE } from "./cluster.js";
import { live } from "./live.js";

/**
 * Follows pages until it has `limit` entries, or reaches one below `floor`.
 * @param {api.Input<api.ListEntriesRequest>} request
 * @param {number} limit
 */
export async function listEntries(request, limit, floor = 0) {
  /** @type {api.LogEntry[]} */
  const entries = [];
  const filter = { ...request.filter, includeGroups: true };
  for (let pageToken = ""; ;) {
    const page = await call("Changes/ListEntries", { ...request, filter, read: STALE, pageSize: limit, pageToken });
    const wanted = page.entries.filter((entry) => Number(entry.index) >= floor);
    entries.push(...wanted);
    pageToken = page.nextPageToken;
    if (!pageToken || entries.length >= limit || wanted.length < page.entries.length) {
      return { entries: entries.slice(0, limit), index: Number(page.header?.index), oldest: Number(page.oldestIndex) };
    }
  }
}

/** @typedef {Awaited<ReturnType<typeof listEntries>>} Entries */

/**
 * Polls the newest entries of a scope. The server replays the log to list it, so a refresh requests only the new entries.
 *
 * With `afterWatch`, a refresh ends at the last entry that the map's watch has delivered. Otherwise the server could replay a
 * large entry, such as a node's expiry, for the lists and the watch at once, which delays the map when it matters most.
 * @param {Scope} scope
 */
export function recentEntries(scope) {
  const { filter, from, to, limit } = scope;
  const request = { filter, descending: true, toIndex: String(to ?? 0) };
  /** @param {Entries | undefined} known */
  const load = async (known) => {
    if (!known) return listEntries(request, limit, from);
    const { index } = known;
    const watched = scope.afterWatch && !to ? live.data?.index : undefined;
    if (watched !== undefined && watched <= index) return known;
    try {
      const added = await listEntries({ ...request, fromIndex: String(index), toIndex: String(watched ?? to ?? 0) }, limit);
      const older = known.entries.filter((entry) => Number(entry.index) < index);
      return { ...added, index: watched ?? added.index, entries: [...added.entries, ...older].slice(0, limit) };
    } catch (error) {
      if (!asApiError(error).final) throw error;
      return listEntries(request, limit, from); // the log was compacted or restored since the previous refresh
    }
  };
  return cached(["entries", scope, live.data?.generation], load, to ? Infinity : 2);
}

/**
 * Loads one entry; undefined if it is one of Raft's own.
 * @param {string} index
 */
export function entryAt(index) {
  const load = async () => {
    const { entries, index: newest } = await listEntries({ fromIndex: index, toIndex: index, periodic: true }, 1);
    if (!entries[0] && Number(index) > newest)
      throw new ApiError(`the log has no entry ${index}: it ends at entry ${newest}`, "INDEX_NOT_YET");
    return { entry: entries[0] };
  };
  return cached(["entry", index], load, Infinity);
}

/**
 * Returns when an entry was proposed, in Unix milliseconds; 0 if that is unknown.
 * @param {api.LogEntry | undefined} entry
 */
export const proposedAt = (entry) => Number(entry?.commands.find(({ wallMs }) => wallMs !== "0")?.wallMs ?? 0);

/**
 * Returns the time of the first entry from an index on; Infinity if there is none yet.
 * @param {number} index 0 means the oldest retained entry.
 */
export async function timeFrom(index) {
  const { entries } = await listEntries({ fromIndex: String(index), periodic: true }, 1);
  return entries[0] ? proposedAt(entries[0]) : Infinity;
}

/**
 * Finds the last index that is not later than a time, by bisection.
 * @param {number} unixMs
 * @param {number} low An index that is not later.
 * @param {number} high The newest index.
 */
export async function indexAt(unixMs, low, high) {
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if ((await timeFrom(middle)) <= unixMs) low = middle;
    else high = middle - 1;
  }
  return low;
}
