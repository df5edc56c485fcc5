// Gives each node a number and a colour. The number carries the identity where colour cannot: beyond eight nodes, and for
// readers who do not see it.

import { h } from "../lib/dom.js";

const [DARK, LIGHT] = ["#101315", "#ffffff"];
/** The fills stay distinct under protanopia, deuteranopia and tritanopia. */
const PALETTE = [
  { fill: "#da726d", ink: DARK },
  { fill: "#5a8edd", ink: DARK },
  { fill: "#ebc070", ink: DARK },
  { fill: "#6e4b86", ink: LIGHT },
  { fill: "#56dcb8", ink: DARK },
  { fill: "#8c4256", ink: LIGHT },
  { fill: "#b2c7f3", ink: DARK },
  { fill: "#3e6316", ink: LIGHT },
];
export const COLOURS = PALETTE.length;
const OWN_NUMBER = /(?<!\d)\d{1,2}$/;

/** @type {Map<string, { label: string, fill: string, ink: string }>} */
const styles = new Map();
/** @type {Set<number>} */
const taken = new Set();

/**
 * A node keeps its style until the page is reloaded. A name such as worker-7 gets its own number if that is free.
 * @param {string} node
 */
export function ownerStyle(node) {
  let style = styles.get(node);
  if (!style) {
    let number = Number(OWN_NUMBER.exec(node)?.[0] ?? 1);
    while (taken.has(number)) number++;
    taken.add(number);
    const used = new Set([...styles.values()].map(({ fill }) => fill));
    const own = PALETTE[number % COLOURS];
    const colour = [own, ...PALETTE].find((candidate) => candidate && !used.has(candidate.fill)) ?? own;
    style = { label: String(number), fill: DARK, ink: LIGHT, ...colour };
    styles.set(node, style);
  }
  return style;
}

/**
 * Styles the nodes in an order that is the same in every tab, starting with those whose names ask for a number.
 * @param {{ name: string }[]} nodes Sorted by name.
 */
export function assignStyles(nodes) {
  for (const { name } of [...nodes.filter(({ name }) => OWN_NUMBER.test(name)), ...nodes]) ownerStyle(name);
}

/** @param {string} node */
export function chip(node) {
  const { label, fill, ink } = ownerStyle(node);
  return h("span", { class: "chip", "aria-hidden": true, "data-label": label, style: { background: fill, color: ink } });
}
