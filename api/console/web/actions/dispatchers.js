// Move, split and merge, and cancel their operators.

/** @import * as api from "#api" */
/** @import { Action } from "./dialog.js" */

import { cached } from "../data/cache.js";
import { hasEnded, nodeList } from "../data/cluster.js";
import { Ownership } from "../data/ownership.js";
import { keys, plural, tableOf, word } from "../lib/format.js";
import { chip } from "../ui/owners.js";
import { nodeStatus } from "../ui/status.js";
import { loaded, note } from "../ui/widgets.js";
import { actionButton, choice, group, textField } from "./dialog.js";
import { mutation } from "./request.js";

/** @param {api.Dispatcher} d */
const context = (d) => {
  const work = d.shard ? `Group ${d.changefeed}` : `${tableOf(d)}, ${keys(d.span)}`;
  return `${work}, ${d.node ? `on ${d.node}` : "without an owner"}`;
};

/** @param {api.Input<api.OperatorSpec>} operator */
const admit = (operator) => mutation("admitOperator", { operator });

/**
 * @param {api.Dispatcher} d
 * @returns {Action}
 */
function move(d) {
  const noun = d.shard ? "shard" : "dispatcher";
  const joined = d.shard ? d.changefeed : "";
  const start = d.shard ? "with a new token" : "from its checkpoint";
  /** @param {api.Node} node */
  const destination = (node) =>
    choice(
      { name: "to", value: node.name },
      [chip(node.name), node.name],
      [nodeStatus(node), ` ${plural(node.placements, noun)}`],
    );
  return {
    subject: d,
    verb: "Move",
    title: `Move ${noun} ${d.shard ? d.table : d.id}`,
    context: context(d),
    fields: () =>
      loaded(nodeList(), ({ nodes }) => {
        const others = nodes.filter((node) => !hasEnded(node) && node.name !== d.node && node.group === joined);
        return others.length > 0
          ? group("Destination", others.map(destination))
          : note(`No other ${d.shard ? "worker" : "node"} is live.`);
      }),
    plan: ({ to }) =>
      to
        ? {
            effect: `The ${noun} ${d.node ? `stops on ${d.node} and then ` : ""}starts on ${to} ${start}.`,
            mutation: admit({ kind: "OPERATOR_KIND_MOVE", dispatcher: d.id, from: d.node, to }),
          }
        : "Choose a destination.",
  };
}

/**
 * @param {api.Dispatcher} d
 * @returns {Action}
 */
function split(d) {
  return {
    subject: d,
    verb: "Split",
    title: `Split dispatcher ${d.id}`,
    context: context(d),
    fields: () => textField("key", 'Split key, such as 17 or (17,"a b")'),
    plan: ({ key }) =>
      key?.trim()
        ? {
            effect: `The dispatcher stops, and two new ones replace it. The second begins at ${key}.`,
            mutation: admit({ kind: "OPERATOR_KIND_SPLIT", dispatcher: d.id, splitAt: [{ text: key.trim() }] }),
          }
        : "Enter the first key of the second span.",
  };
}

/** @param {api.Dispatcher} d */
async function neighbours({ id, changefeed }) {
  const spans = (await Ownership.list({ changefeed })).spans.get(id)?.table.spans ?? [];
  const i = spans.findIndex((span) => span.id === id);
  return { Previous: spans[i - 1], Next: spans[i + 1] };
}

/**
 * @param {api.Dispatcher} d
 * @returns {Action}
 */
function merge(d) {
  /** @param {Awaited<ReturnType<typeof neighbours>>} sides */
  const choices = (sides) => {
    const boxes = Object.entries(sides).map(
      ([side, span]) =>
        span && choice({ type: "checkbox", name: side, value: span.id }, `${side} span ${keys(span)}`, `dispatcher ${span.id}`),
    );
    return boxes.some(Boolean) ? group("Merge with", boxes) : note("The table has no other span.");
  };
  return {
    subject: d,
    verb: "Merge",
    title: `Merge dispatcher ${d.id}`,
    context: context(d),
    fields: () =>
      loaded(
        cached(["neighbours", d.id], () => neighbours(d), Infinity),
        choices,
      ),
    plan: ({ Previous, Next }) => {
      const sources = [d.id, Previous, Next].filter((id) => id !== undefined);
      if (sources.length === 1) return "Choose an adjacent span.";
      return {
        effect: `Dispatchers ${sources.join(", ")} stop, and one new dispatcher replaces them.`,
        mutation: admit({ kind: "OPERATOR_KIND_MERGE", sources }),
      };
    },
  };
}

/** @param {api.Dispatcher} d */
export function dispatcherActions(d) {
  return [actionButton(move(d)), !d.trigger && !d.shard && [actionButton(split(d)), actionButton(merge(d))]];
}

/** @param {api.Operator} operator */
export function cancelOperator(operator) {
  const { id, idText, kind } = operator;
  return actionButton({
    subject: operator,
    verb: "Cancel operator",
    title: `Cancel ${word(kind)} ${idText}`,
    plan: () => ({
      effect: "The operator is aborted. Work that it has ordered to stop is scheduled again.",
      mutation: mutation("cancelOperator", { opId: id }),
    }),
  });
}
