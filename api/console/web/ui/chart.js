// Charts over time, drawn by uPlot.

/** @import * as api from "#api" */
/** @import { Range } from "../data/history.js" */
/**
 * @typedef {object} Metric
 * @property {string} title
 * @property {Exclude<keyof api.Series, "name">} column
 * @property {keyof typeof UNITS} unit
 * @property {number} [threshold] Drawn as a dashed line once the values come near it.
 */
/** @typedef {Metric & { response: api.ListSeriesResponse }} Content */

import { seriesIn } from "../data/history.js";
import { h, themeColour } from "../lib/dom.js";
import { bytes, count, duration } from "../lib/format.js";
import { dayOf, moment, timeOfDay } from "../lib/time.js";
import uPlot from "../uplot/uPlot.esm.js";
import { rangeControls, setRange } from "./range.js";
import { loaded, note, section } from "./widgets.js";

const HEIGHT = 170;
const POINTS = 240;
const DAY_MS = 86_400_000;
const DECIMAL = Array.from({ length: 15 }, (_, power) => [1, 2, 5].map((n) => n * 10 ** power)).flat();
/** Each unit's steps are the distances between axis labels that are round numbers in its format. */
const UNITS = {
  seconds: {
    format: (/** @type {number} */ value) => duration(value * 1000),
    steps: [0.5, 1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, ...DECIMAL.map((days) => days * 86_400)],
  },
  bytes: { format: bytes, steps: Array.from({ length: 50 }, (_, power) => 2 ** power) },
  count: { format: (/** @type {number} */ value) => count(value.toFixed(value < 10 ? 1 : 0)), steps: DECIMAL },
};

/** @param {Content} content */
const valuesOf = ({ response, column }) => response.series[0]?.[column] ?? [];

/** @type {(plot: uPlot, times: number[]) => string[]} */
function timeLabels(_, times) {
  const [first = 0, second = 0] = times;
  return times.map((time) => {
    const clock = timeOfDay(time);
    if (clock === "00:00:00" || second - first >= DAY_MS) return dayOf(time);
    return second - first < 60_000 ? clock : clock.slice(0, 5);
  });
}

/** @param {uPlot} plot A measurement between two gaps has no line, so it needs a dot. */
function isolatedPoints({ data: [, values = []] }) {
  return [...values.keys()].filter((i) => values[i] !== null && (values[i - 1] ?? values[i + 1] ?? null) === null);
}

/** @param {uPlot} plot */
function zoom(plot) {
  const { left, width } = plot.select;
  const [since, until] = [left, left + width].map((x) => String(Math.round(plot.posToVal(x, "x"))));
  if (width > 0) setRange({ since, until });
}

/** A custom element, because the browser then says when the plot must be resized or released. */
class Chart extends HTMLElement {
  /** @type {uPlot | undefined} */
  #plot;
  /** @type {Content | undefined} */
  #content;
  /** @type {api.ListSeriesResponse | undefined} */
  #drawn;
  /** What the plot was built for. Anything but new data needs a new plot. */
  #look = "";
  #tooltip = document.createElement("span");
  #observer = new ResizeObserver(() => this.#draw());

  /** @param {Content} content */
  set value(content) {
    this.#content = content;
    queueMicrotask(() => this.#draw()); // measures the element after the whole page has been patched
  }

  connectedCallback() {
    this.#observer.observe(this);
  }

  disconnectedCallback() {
    this.#observer.disconnect();
    this.#plot?.destroy();
    this.#plot = undefined;
  }

  #draw() {
    const content = this.#content;
    if (!content || !this.isConnected) return;
    const { response, threshold = null } = content;
    const look = `${this.clientWidth} ${themeColour(this, "ink")} ${threshold}`;
    if (this.#plot && look === this.#look && response === this.#drawn) return;
    const values = valuesOf(content);
    /** @type {uPlot.AlignedData} */
    const data = [
      values.map((_, i) => Number(response.startUnixMs) + i * Number(response.stepMs)),
      values.map((value) => (value < 0 ? null : value)),
      values.map(() => threshold),
    ];
    if (this.#plot && look === this.#look) {
      this.#plot.setData(data);
    } else {
      this.#plot?.destroy();
      this.#plot = new uPlot(this.#options(content), data, this);
      this.#plot.over.append(this.#tooltip);
    }
    this.#look = look;
    this.#drawn = response;
  }

  /**
   * @param {Content} content
   * @returns {uPlot.Options}
   */
  #options({ unit, threshold = 0 }) {
    const { format, steps } = UNITS[unit];
    const stroke = themeColour(this, "link");
    const axis = {
      stroke: themeColour(this, "muted"),
      font: `11px ${getComputedStyle(this).fontFamily}`,
      ticks: { show: false },
    };
    /** @param {uPlot} plot */
    const hover = ({ cursor, data }) => {
      const [time, value] = data.map((column) => column[cursor.idx ?? -1]);
      this.#tooltip.textContent = time ? `${moment(time)} · ${typeof value === "number" ? format(value) : "not measured"}` : "";
    };
    return {
      width: this.clientWidth,
      height: HEIGHT,
      ms: 1,
      padding: [12, 20, 0, 0],
      legend: { show: false },
      cursor: { y: false, sync: { key: "page" }, drag: { setScale: false, dist: 8 }, points: { show: false } },
      scales: { y: { range: (_plot, _min, max) => [0, 1.1 * Math.max(1, max, max > threshold / 3 ? threshold : 0)] } },
      axes: [
        { ...axis, size: 30, space: 56, grid: { show: false }, values: timeLabels },
        {
          ...axis,
          size: 64,
          space: 26,
          incrs: steps,
          grid: { stroke: themeColour(this, "line"), width: 1 },
          values: (_, ticks) => ticks.map((tick) => (tick ? format(tick) : "0")),
        },
      ],
      series: [
        {},
        {
          stroke,
          width: 1.5,
          fill: stroke.replace(")", ", 0.12)"),
          points: { show: false, fill: stroke, filter: isolatedPoints },
        },
        { stroke: themeColour(this, "critical"), dash: [4, 4], auto: false, points: { show: false } },
      ],
      hooks: { setCursor: [hover], setSelect: [zoom] },
    };
  }
}
customElements.define("weir-chart", Chart);

/**
 * Reports whether a chart would have anything to show.
 * @param {string} name
 * @param {Range} range
 * @param {Metric["column"]} column
 */
export const wasMeasured = (name, range, column) =>
  Boolean(seriesIn([name], range, POINTS).data?.series[0]?.[column].some((value) => value >= 0));

/**
 * Shows a changefeed's or a group's charts, with the controls for their time range.
 * @param {string} name
 * @param {Range} range
 * @param {Metric[]} metrics
 */
export function charts(name, range, metrics) {
  const result = seriesIn([name], range, POINTS);
  const cards = metrics.map((metric) => {
    const value = result.data && { ...metric, response: result.data };
    const highest = value ? Math.max(...valuesOf(value)) : -1;
    const peak = highest >= 0 && `peak ${UNITS[metric.unit].format(highest)}`;
    const limit = metric.threshold === undefined ? "" : `, limit ${UNITS[metric.unit].format(metric.threshold)}`;
    const chart = peak && h("weir-chart", { value, role: "img", "aria-label": `${metric.title} over time, ${peak}${limit}` });
    return section(
      metric.title,
      loaded(result, () => chart || note("Nothing was measured in this time range.")),
      peak,
    );
  });
  return [rangeControls(range), h("div", { class: "charts", style: { "--height": `${HEIGHT}px` } }, cards)];
}
