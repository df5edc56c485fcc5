// The recent trend of a value in a list.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */

import { seriesIn } from "../data/history.js";
import { h } from "../lib/dom.js";

const MINUTES = 15;
const POINTS = 45;

/**
 * @param {Child} current The present value, as text.
 * @param {{ name: string }} row
 * @param {{ name: string }[]} shown All rows on screen, which share one request.
 * @param {Exclude<keyof api.Series, "name">} column
 * @param {number} floor The least value for the top edge, so that noise does not look like an incident.
 */
export function withTrend(current, row, shown, column, floor = 1) {
  const names = shown.map(({ name }) => name).sort();
  const values =
    seriesIn(names, { last: MINUTES * 60_000 }, POINTS).data?.series.find(({ name }) => name === row.name)?.[column] ?? [];
  const top = Math.max(floor, ...values);
  let [line, area] = ["", ""];
  for (const [x, value] of values.entries()) {
    if (value < 0) continue;
    const point = `${x} ${(1 - value / top).toFixed(2)}`;
    if ((values[x - 1] ?? -1) < 0) {
      line += `M${point}`;
      area += `M${x} 1`;
    }
    line += `L${point}`;
    area += `L${point}${(values[x + 1] ?? -1) < 0 ? "V1z" : ""}`;
  }
  const box = { viewBox: `0 0 ${Math.max(1, values.length - 1)} 1`, preserveAspectRatio: "none", "aria-hidden": true };
  const drawing = h("svg", box, h("path", { d: area }), h("path", { d: line }));
  return h("span", { class: "trend", title: `Last ${MINUTES} minutes` }, drawing, h("span", {}, current));
}
