// Gives each agent a number and a colour, and each worker a letter and a colour of its group. The label carries the identity where
// colour cannot: beyond eight nodes, and for readers who do not see it.

import { groupOf } from "../data/cluster.js";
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

/** @typedef {{ label: string, fill: string, ink: string }} Style */

/** @type {Style} The style of a worker that has ended. Its letter may belong to another one by now. */
const ENDED = { label: "–", fill: "#6b7585", ink: LIGHT };
/** @type {Map<string, Style>} */
const agents = new Map();
/** @type {Set<number>} */
const taken = new Set();
/** @type {Map<string, Style & { index: number }>} */
let workers = new Map();
/** @type {object | undefined} */
let assignedTo;

/**
 * An agent keeps its style until the page is reloaded. A name such as agent-7 gets its own number if that is free.
 * @param {string} node
 * @returns {Style}
 */
export function ownerStyle(node) {
  if (groupOf(node)) return workers.get(node) ?? ENDED;
  let style = agents.get(node);
  if (!style) {
    let number = Number(OWN_NUMBER.exec(node)?.[0] ?? 1);
    while (taken.has(number)) number++;
    taken.add(number);
    const used = new Set([...agents.values()].map(({ fill }) => fill));
    const own = PALETTE[number % COLOURS];
    const colour = [own, ...PALETTE].find((candidate) => candidate && !used.has(candidate.fill)) ?? own;
    style = { label: String(number), fill: DARK, ink: LIGHT, ...colour };
    agents.set(node, style);
  }
  return style;
}

/** @type {(index: number) => string} A to Z, then AA. */
const letters = (index) => (index >= 26 ? letters(Math.floor(index / 26) - 1) : "") + String.fromCharCode(65 + (index % 26));

/**
 * A worker keeps its style while it lives. A new one gets the first that is free in its group, so that a deploy does not use up
 * the colours.
 * @param {{ name: string, group: string }[]} nodes
 */
function assignWorkerStyles(nodes) {
  const previous = workers;
  workers = new Map();
  for (const members of Map.groupBy(nodes, ({ group }) => group).values()) {
    const kept = new Set(members.map(({ name }) => previous.get(name)?.index));
    let free = 0;
    for (const { name } of members) {
      while (kept.has(free)) free++;
      const index = previous.get(name)?.index ?? free++;
      workers.set(name, { index, label: letters(index), fill: DARK, ink: LIGHT, ...PALETTE[(index + 1) % COLOURS] });
    }
  }
}

/**
 * Styles the nodes in an order that is the same in every tab, starting with the agents whose names ask for a number.
 * @param {{ name: string, group: string }[] | undefined} nodes Sorted by name.
 */
export function assignStyles(nodes) {
  if (!nodes || nodes === assignedTo) return;
  assignedTo = nodes;
  const own = nodes.filter(({ group }) => !group);
  for (const { name } of [...own.filter(({ name }) => OWN_NUMBER.test(name)), ...own]) ownerStyle(name);
  assignWorkerStyles(nodes.filter(({ group }) => group));
}

/** @param {string} node */
export function chip(node) {
  const { label, fill, ink } = ownerStyle(node);
  return h("span", { class: "chip", "aria-hidden": true, "data-label": label, style: { background: fill, color: ink } });
}
