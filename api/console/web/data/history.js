// Reads of events and measurements by the clock.

/** @import * as api from "#api" */
/** @typedef {{ last?: number, since?: number, until?: number }} Range The last milliseconds, or two Unix times. */

import { cached } from "./cache.js";
import { read } from "./cluster.js";

/** @param {Range} range */
const bounds = ({ last, since = 0, until = 0 }) => ({
  sinceUnixMs: String(last ? Date.now() - last : since),
  untilUnixMs: String(until),
});

/**
 * @param {api.Input<api.ListEventsRequest>} request
 * @param {Range} range
 */
export const eventsIn = (request, range) =>
  cached(["events", request, range], () => read("History/ListEvents", { ...request, ...bounds(range) }), range.until ? 10 : 3);

/**
 * Returns the nodes that recent events name. That includes workers that have ended, which the list of nodes leaves out.
 * @param {Range} range
 */
export function nodesInEvents(range) {
  const request = { kinds: ["node"], pageSize: 2000 };
  const load = async () => {
    const { events } = await read("History/ListEvents", { ...request, ...bounds(range) });
    return [...new Set(events.map(({ node }) => node))].filter(Boolean);
  };
  return cached(["nodes in events", range], load, 10);
}

/**
 * @param {string[]} names
 * @param {Range} range
 * @param {number} maxPoints
 */
export const seriesIn = (names, range, maxPoints) =>
  cached(["series", names, range, maxPoints], () => read("History/ListSeries", { names, maxPoints, ...bounds(range) }), 10);
