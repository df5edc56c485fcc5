// The spans that are not simply streaming, and their symbols.

/** @import { Ownership, Span } from "../data/ownership.js" */
/** @typedef {(typeof TROUBLES)[number]} Trouble */
/** @typedef {{ of: (span: Span) => Trouble | undefined, counts: number[] }} Troubles */

import { cached } from "../data/cache.js";
import { read } from "../data/cluster.js";
import { h } from "../lib/dom.js";

/**
 * The worst comes first. Each symbol consists of rectangles (x, y, width, height) in a square of GRID units, because those stay
 * sharp in a small cell and are cheap to paint by the thousand: a pause sign, a minus, the hands of a clock, and a plus.
 */
// biome-ignore format: one line for each symbol
export const TROUBLES = /** @type {const} */ ([
  { state: "stalled", ofShards: true, tone: "critical", shape: [[2, 2, 2, 5], [5, 2, 2, 5]] },
  { state: "skipped", ofShards: false, tone: "critical", shape: [[2, 4, 5, 1]] },
  { state: "lagging", ofShards: true, tone: "warning", shape: [[3, 2, 1, 4], [3, 5, 4, 1]] },
  { state: "copying", ofShards: false, tone: "link", shape: [[4, 2, 1, 5], [2, 4, 5, 1]] },
]);
export const GRID = 9;
/** The leader examines every span for each request, so a larger cluster is asked less often. */
const SPANS_PER_SECOND = 8000;

/**
 * Polls the troubled spans. It returns undefined while they are unknown, as they are without a leader.
 * @param {Ownership} ownership
 * @param {string | undefined} changefeed
 * @returns {Troubles | undefined}
 */
export function troubledSpans(ownership, changefeed) {
  const load = async () => {
    const response = await read("Monitoring/ListTroubledSpans", { changefeed, includeGroups: true });
    if (response.header?.stale) return undefined;
    /** @type {Map<number, Trouble>} */
    const byId = new Map();
    for (const trouble of TROUBLES) for (const id of response[trouble.state]) byId.set(Number(id), trouble);
    return {
      of: (/** @type {Span} */ span) => byId.get(Number(span.id)),
      counts: TROUBLES.map(({ state }) => response[state].length),
    };
  };
  const { data, error } = cached(["troubles", changefeed], load, 2 + Math.floor(ownership.spans.size / SPANS_PER_SECOND));
  return error ? undefined : data;
}

/** @param {Trouble} trouble */
export function symbol({ tone, shape }) {
  const d = shape.map(([x, y, width, height]) => `M${x} ${y}h${width}v${height}h${-width}z`).join("");
  return h(
    "svg",
    { class: "mark", viewBox: `0 0 ${GRID} ${GRID}`, "aria-hidden": true, style: { background: `var(--${tone})` } },
    h("path", { d }),
  );
}
