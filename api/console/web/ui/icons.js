// Line icons on a grid of 16 units. They are decoration: the text beside an icon carries its meaning.

import { h } from "../lib/dom.js";

const RING = "M1.5 8a6.5 6.5 0 1 0 13 0a6.5 6.5 0 1 0-13 0";
const PATHS = {
  pulse: "M1.5 8.5h3l2-5.5 3 10 2-4.5h3",
  flow: "M2 5h8M8 2.5 10.5 5 8 7.5M5 11h9M11.5 8.5 14 11l-2.5 2.5",
  grid: "M2 2h4.5v4.5H2zM9.5 2H14v4.5H9.5zM2 9.5h4.5V14H2zM9.5 9.5H14V14H9.5z",
  spans: "M2 3h12v10H2zM2 8h12M9.5 3v5M6 8v5",
  servers: "M2 2h12v5H2zM2 9h12v5H2zM4.5 4.5h1M4.5 11.5h1",
  clock: `${RING}M8 4.5V8l2.5 1.5`,
  good: `${RING}M5.2 8.2l2 2 3.6-4`,
  critical: `${RING}M8 4.8v3.7M8 11v.1`,
  warning: "M8 2l6.5 11.5h-13zM8 6.5V9M8 11.3v.1",
  muted: "M6 8a2 2 0 1 0 4 0a2 2 0 1 0-4 0",
};

/** @param {keyof typeof PATHS} name */
export const icon = (name) =>
  h("svg", { class: `icon ${name}`, viewBox: "0 0 16 16", "aria-hidden": true }, h("path", { d: PATHS[name] }));
