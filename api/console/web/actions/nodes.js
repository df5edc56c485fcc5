// Drain and fence.

/** @import * as api from "#api" */

import { groupOf, hasEnded, nodeList, nodeNoun } from "../data/cluster.js";
import { duration, plural } from "../lib/format.js";
import { actionButton, textField } from "./dialog.js";
import { mutation } from "./request.js";

/** @param {string} name */
const workNoun = (name) => (groupOf(name) ? "shard" : "dispatcher");

/** @param {api.Node} node */
function drain(node) {
  const { name, group, placements } = node;
  const takesOver = (/** @type {api.Node} */ other) =>
    other.name !== name && other.group === group && other.status === "NODE_STATUS_LIVE" && !other.drain;
  const effect = () =>
    placements > 0 && !nodeList().data?.nodes.some(takesOver)
      ? `No other ${nodeNoun(name)} can take over, so ${name} keeps its ${plural(placements, workNoun(name))}, and the drain waits until you start one.`
      : `The scheduler moves ${plural(placements, workNoun(name))} off ${name}, and places none there until the drain is cleared.`;
  return actionButton({
    subject: node,
    verb: "Drain",
    title: `Drain ${nodeNoun(name)} ${name}`,
    plan: () => ({ effect: effect(), mutation: mutation("startDrain", { name }) }),
  });
}

/**
 * @param {object} subject
 * @param {string} name
 * @param {string} [by]
 */
export function clearDrain(subject, name, by) {
  return actionButton({
    subject,
    context: by && `Drained by ${by}`,
    verb: "Clear drain",
    title: `Clear the drain of ${nodeNoun(name)} ${name}`,
    plan: () => ({
      effect: `The scheduler may place ${workNoun(name)}s on ${name} again.`,
      mutation: mutation("clearDrain", { name }),
    }),
  });
}

/** @param {api.Node} node */
function fence(node) {
  const { name, incarnation, incarnationText, leaseMs, placements } = node;
  return actionButton({
    subject: node,
    verb: "Fence",
    title: `Fence ${nodeNoun(name)} ${name}`,
    context: groupOf(name) ? `Group ${groupOf(name)}` : `Incarnation ${incarnationText}`,
    fields: () => textField("why", "Reason, for the log"),
    plan: ({ why }) => ({
      effect: `The lease is no longer renewed. Once it expires, within about ${duration(leaseMs)}, the scheduler reassigns ${plural(placements, workNoun(name))}. The ${nodeNoun(name)} may register again and get work, unless you also drain it.`,
      mutation: mutation("fenceNode", { name, incarnation, why }),
    }),
  });
}

/** @param {api.Node} node */
export const nodeActions = (node) => [
  node.drain ? clearDrain(node, node.name, node.drain.by) : drain(node),
  !hasEnded(node) && fence(node),
];
