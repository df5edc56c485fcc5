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
 * @param {string[]} names
 * @param {Range} range
 * @param {number} maxPoints
 */
export const seriesIn = (names, range, maxPoints) =>
  cached(["series", names, range, maxPoints], () => read("History/ListSeries", { names, maxPoints, ...bounds(range) }), 10);
