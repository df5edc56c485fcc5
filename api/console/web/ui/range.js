// The time range of charts and events: the parameter `range`, such as 6h, or `since` and `until` in Unix milliseconds.

/** @import { Range } from "../data/history.js" */

import { h } from "../lib/dom.js";
import { hrefWith, route } from "../lib/route.js";
import { moment, parseDuration, parseTime, TIME_ZONE } from "../lib/time.js";
import { button, toned } from "./widgets.js";

const PRESETS = ["15m", "1h", "6h", "24h", "7d"];
const AROUND_MS = 30 * 60_000;

/** @param {number} unixMs */
export const around = (unixMs) => ({ since: String(unixMs - AROUND_MS), until: String(unixMs + AROUND_MS) });

/**
 * Changes the range, so that the browser's Back button undoes it.
 * @param {{ range?: string, since?: string, until?: string }} changes
 */
export function setRange(changes) {
  location.hash = hrefWith({ range: "", since: "", until: "", offset: "", ...changes });
}

/**
 * @param {string} preset Applies if the address has no valid range.
 * @returns {Range}
 */
export function currentRange(preset) {
  const { params } = route();
  const [since, until] = [params.since, params.until].map((text = "") => (/^\d{1,14}$/.test(text) ? Number(text) : 0));
  return since || until ? { since, until } : { last: parseDuration(params.range ?? "") || parseDuration(preset) };
}

/**
 * @param {string} example
 * @param {(unixMs: number) => unknown} go
 */
export function timeField(example, go) {
  /** @param {Event & { target: HTMLInputElement }} event */
  const oninput = ({ target }) =>
    target.setCustomValidity(
      parseTime(target.value) ? "" : "Enter a time such as 03:10, 03:10 yesterday, 2026-03-01 03:10 or 2h ago.",
    );
  /** @param {SubmitEvent & { target: HTMLFormElement }} event */
  const onsubmit = (event) => {
    event.preventDefault();
    const time = parseTime(String(new FormData(event.target).get("time")));
    if (time) go(time);
    event.target.reset();
  };
  const input = h("input", {
    name: "time",
    "aria-label": "Go to time",
    placeholder: example,
    autocomplete: "off",
    required: true,
    oninput,
  });
  return h("form", { class: "joined", onsubmit }, input, h("button", {}, "Go to time"));
}

/** @param {Range} range */
export function rangeControls({ last, since = 0, until = 0 }) {
  const presets = PRESETS.map((range) =>
    button(range, () => setRange({ range }), { "aria-pressed": parseDuration(range) === last }),
  );
  const shift = (/** @type {number} */ ms) => () => setRange({ since: String(since + ms), until: String(until + ms) });
  const fixed = !last && `${since ? moment(since) : "the beginning"} to ${until ? moment(until) : "now"}`;
  return h(
    "div",
    { class: "toolbar range", role: "group", "aria-label": "Time range" },
    h("div", { class: "joined" }, presets),
    timeField("03:10 yesterday", (time) => setRange(around(time))),
    since > 0 &&
      until > 0 &&
      h("div", { class: "joined" }, button("Earlier", shift(since - until)), button("Later", shift(until - since))),
    toned("muted", fixed ? `From ${fixed} (${TIME_ZONE})` : `Time zone: ${TIME_ZONE}`),
  );
}
