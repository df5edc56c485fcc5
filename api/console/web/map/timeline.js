// The time slider. The parameter `at` is the log index that the map shows; without it, the map is live.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */

import { cached } from "../data/cache.js";
import { entryAt, indexAt, listEntries, proposedAt, recentEntries, timeFrom } from "../data/entries.js";
import { live } from "../data/live.js";
import { h, inputValue } from "../lib/dom.js";
import { invalidate, sleep } from "../lib/frame.js";
import { href, hrefWith, route, setParams } from "../lib/route.js";
import { moment } from "../lib/time.js";
import { summarize } from "../ui/changes.js";
import { link } from "../ui/links.js";
import { around, timeField } from "../ui/range.js";
import { button } from "../ui/widgets.js";

const PLAY_STEP_MS = 700;

/** @type {object | undefined} Identifies the running playback. */
let playback;
/** @type {Child} Why the last step went nowhere. */
let problem = "";

/** @param {string} at */
function show(at) {
  problem = "";
  setParams({ at });
}

/**
 * Goes to the nearest earlier or later entry that changed a node or a dispatcher. After the last one, the map is live.
 * @param {boolean} forward
 */
async function step(forward) {
  const { at } = route().params;
  const from = Number(at ?? live.data?.index);
  /** @type {api.Input<api.ListEntriesRequest>} */
  const range = forward ? { fromIndex: String(from + 1) } : { toIndex: String(from - 1), descending: true };
  try {
    const { entries } = await listEntries({ ...range, filter: { kinds: ["OBJECT_KIND_NODE", "OBJECT_KIND_DISPATCHER"] } }, 1);
    if (route().page !== "map" || route().params.at !== at) return; // the user went elsewhere meanwhile
    if (entries[0] || forward) show(entries[0]?.index ?? "");
    else problem = "No earlier change is retained.";
  } catch (error) {
    problem = `Cannot step: ${/** @type {Error} */ (error).message}`;
    playback = undefined;
  }
  invalidate();
}

/**
 * @param {number} unixMs
 * @param {number} min
 * @param {number} max
 */
async function goTo(unixMs, min, max) {
  const address = location.hash;
  playback = undefined;
  problem = "Searching the log…";
  invalidate();
  try {
    if (unixMs < (await timeFrom(0))) {
      problem = [
        `The log does not go back to ${moment(unixMs)}. `,
        link(href("events", around(unixMs)), "See the events at that time"),
      ];
    } else {
      const index = await indexAt(unixMs, min, max);
      problem = "";
      if (location.hash === address) location.hash = hrefWith({ at: String(index) }); // so that Back undoes it
    }
  } catch (error) {
    problem = `Cannot search the log: ${/** @type {Error} */ (error).message}`;
  }
  invalidate();
}

/**
 * Says when an entry was proposed. Reading it makes the server replay its log, so a moving slider shows an interpolation.
 * @param {number} index
 * @param {{ index: number, time: number }[]} known Newest first.
 * @param {boolean} moving
 */
function timeLabel(index, known, moving) {
  const exact = !moving && proposedAt(entryAt(String(index)).data?.entry);
  if (exact) return moment(exact);
  const before = known.find((point) => point.index <= index);
  const after = known.findLast((point) => point.index > index);
  if (!before || !after) return `entry ${index}`;
  return `about ${moment(before.time + ((after.time - before.time) * (index - before.index)) / (after.index - before.index))}`;
}

/** @param {() => boolean} loading Whether the map has yet to show the requested index. */
async function togglePlayback(loading) {
  const own = playback ? undefined : {};
  playback = own;
  invalidate();
  while (own && playback === own && route().page === "map" && route().params.at) {
    if (!loading()) await step(true);
    await sleep(PLAY_STEP_MS);
  }
  if (playback === own) playback = undefined;
}

/**
 * Marks the entries that changed a server, node or changefeed, because incidents begin with one.
 * @param {api.LogEntry[]} entries
 * @param {number} min
 * @param {number} max
 */
function marks(entries, min, max) {
  const retained = entries.filter(({ index }) => Number(index) >= min && Number(index) <= max);
  return retained.map((entry) => {
    const tone = summarize(entry).find(({ tone }) => tone === "warning" || tone === "critical")?.tone;
    return h("span", { key: entry.index, class: tone, style: { left: `${(100 * (Number(entry.index) - min)) / (max - min)}%` } });
  });
}

/**
 * @param {string | undefined} at
 * @param {() => boolean} loading
 * @param {boolean} withMarks
 */
export function timeline(at, loading, withMarks) {
  if (!live.data) return undefined;
  /** @type {api.ObjectKind[]} */
  const kinds = ["OBJECT_KIND_MEMBER", "OBJECT_KIND_NODE", "OBJECT_KIND_CHANGEFEED", "OBJECT_KIND_GROUP"];
  const data = withMarks ? recentEntries({ filter: { kinds }, limit: 200, afterWatch: true }).data : undefined;
  const [min, max] = [Math.max(1, live.data.oldest, data?.oldest ?? 0), live.data.index];
  const start = (data && cached(["start", min], () => timeFrom(0), Infinity).data) || Infinity;
  const marked =
    data?.entries
      .filter(({ index }) => Number(index) > min)
      .map((entry) => ({ index: Number(entry.index), time: proposedAt(entry) })) ?? [];
  const known = [{ index: max, time: Date.now() }, ...marked, { index: min, time: start }].filter(
    ({ time }) => time > 0 && time < Infinity,
  );
  const shown = at && timeLabel(Number(at), known, loading());
  const axis = h(
    "small",
    {},
    h("time", {}, start < Infinity && moment(start)),
    h("strong", {}, shown),
    h("time", {}, moment(Date.now())),
  );
  /** @param {Event} event */
  const slide = (event) => {
    playback = undefined;
    show(Number(inputValue(event)) >= max ? "" : inputValue(event));
  };
  const slider = h("input", {
    type: "range",
    min,
    max,
    value: at ?? String(max),
    "aria-label": "Time shown",
    "aria-valuetext": shown || "live",
    oninput: slide,
  });
  return h(
    "div",
    { class: "timeline", role: "group", "aria-label": "Time" },
    h(
      "div",
      { class: "toolbar" },
      button("Earlier", () => step(false)),
      button("Later", () => at && step(true), { "aria-disabled": !at }),
      button(playback && at ? "Pause" : "Play", () => at && togglePlayback(loading), { "aria-disabled": !at }),
    ),
    h("div", { class: "track" }, h("div", { "aria-hidden": true }, marks(data?.entries ?? [], min, max)), slider, axis),
    timeField("5m ago", (time) => goTo(time, min, max)),
    button("Live", () => show(""), { "aria-pressed": !at }),
    h("p", { role: "status", class: "warning" }, problem),
  );
}
