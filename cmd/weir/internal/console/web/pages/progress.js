// The overview's list of barriers, drains, copies and operators in progress.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */

import { nodeList, query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, duration, nonzero, position, waiting } from "../lib/format.js";
import { changefeedLink, entryLink, nodeLink } from "../ui/links.js";
import { barrierState, barrierTitle, copyProgress, copyTitle, operatorState, operatorTitle } from "../ui/status.js";
import { bar, errorNote, loaded, note, section, toned } from "../ui/widgets.js";

/** How many items of each kind are shown. The oldest come first, because those may be stuck. */
const SHOWN = 6;

/**
 * @param {string} key
 * @param {Child} title
 * @param {Child[]} lines
 */
function card(key, title, ...lines) {
  const paragraphs = lines.map((line) => line && h("p", {}, line));
  return h("li", { key, class: "edge-warning" }, h("h3", {}, title), paragraphs);
}

/**
 * @param {api.Operator} operator
 * @param {number} now Log time.
 */
function operatorCard(operator, now) {
  const { id, waitsFor, by, since, sinceMs } = operator;
  const origin = toned("muted", ` for ${duration(now - Number(sinceMs))} · requested by ${by} at `, entryLink(since));
  return card(id, operatorTitle(operator), waiting(waitsFor), [operatorState(operator), origin]);
}

/**
 * @param {api.Barrier} barrier
 * @param {number} now Log time.
 */
function barrierCard(barrier, now) {
  const { changefeed, at, spec, waitsFor, openedAt, openedMs } = barrier;
  const origin = toned("muted", ` · open for ${duration(now - Number(openedMs))}, since `, entryLink(openedAt));
  const statement = spec?.statement && h("code", {}, spec.statement);
  return card(changefeed + position(at), barrierTitle(barrier), statement, waiting(waitsFor), [barrierState(barrier), origin]);
}

/** @param {api.Node} node */
function drainCard({ name, drain }) {
  if (!drain || nonzero(drain.confirmedAt)) return [];
  const left = [
    bar(1 - Number(drain.left) / drain.from, "warning"),
    `${count(drain.left)} of ${count(drain.from)} dispatchers left`,
  ];
  const origin = toned("muted", `Requested by ${drain.by} at `, entryLink(drain.since));
  return [card(`drain ${name}`, ["Drain of ", nodeLink(name)], left, waiting(drain.waitsFor), origin)];
}

/** @param {api.Changefeed} changefeed */
function copyCards({ name }) {
  const copies = query("Changefeeds/GetChangefeed", { name }).data?.changefeed?.health?.copies ?? [];
  return copies.map((copy) => card(name + copyTitle(copy), [copyTitle(copy), " in ", changefeedLink(name)], copyProgress(copy)));
}

/**
 * @param {number} runningOperators Those of changefeeds. The status does not count those of shards.
 * @param {api.Changefeed[]} changefeeds
 */
export function inProgress(runningOperators, changefeeds) {
  const barriers = query("Barriers/ListBarriers", { pageSize: SHOWN });
  const operators = query("Operators/ListOperators", { pageSize: SHOWN, includeGroups: true });
  const copying = changefeeds.filter(({ health }) => health?.copyCount).slice(0, SHOWN);
  const content = loaded(operators, ({ operators, header, nextPageToken }) => {
    const cards = [
      ...(barriers.data?.barriers.map((barrier) => barrierCard(barrier, Number(barriers.data?.header?.logTimeMs))) ?? []),
      ...(nodeList().data?.nodes.flatMap(drainCard) ?? []),
      ...copying.flatMap(copyCards).slice(0, SHOWN),
      ...operators.map((operator) => operatorCard(operator, Number(header?.logTimeMs))),
    ];
    return [
      barriers.error?.reason && errorNote(barriers.error),
      cards.length > 0 ? h("ul", { class: "cards" }, cards) : note("No operator, barrier, drain or copy is in progress."),
      barriers.data?.nextPageToken && note("More barriers are open. Each changefeed's page lists its own."),
      nextPageToken && note(`At least ${count(Math.max(1, runningOperators - SHOWN))} more running.`),
    ];
  });
  return section("In progress", content);
}
