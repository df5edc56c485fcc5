// The overview's list of barriers, drains, copies and operators in progress.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */

import { groupList, nodeList, query, replicates } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, duration, nonzero, plural, position, qualified, waiting } from "../lib/format.js";
import { moment } from "../lib/time.js";
import { changefeedLink, entryLink, groupBarrierLink, groupLink, nodeLink } from "../ui/links.js";
import { barrierState, barrierTitle, copyProgress, operatorState, operatorTitle } from "../ui/status.js";
import { bar, caption, errorNote, loaded, note, section, toned } from "../ui/widgets.js";

/** How many items of each kind are shown. The oldest come first, because those may be stuck. */
const SHOWN = 6;

/**
 * @param {string} key
 * @param {Child} title
 * @param {Child[]} lines
 */
function card(key, title, ...lines) {
  const paragraphs = lines.map((line) => line && h("p", {}, line));
  return h("li", { key }, h("h3", {}, title), paragraphs);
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

/** @param {api.Group} group */
function groupBarrierCard({ name, barrier }) {
  if (!barrier) return [];
  const title = ["Barrier ", groupBarrierLink(barrier), " in ", groupLink(name)];
  return [card(`barrier ${name}`, title, waiting(barrier.waitsFor), toned("muted", `Open for ${duration(barrier.openMs)}`))];
}

/** @param {api.Node} node */
function drainCard({ name, group, drain }) {
  if (!drain || nonzero(drain.confirmedAt)) return [];
  const left = [
    bar(1 - Number(drain.left) / drain.from, "busy"),
    `${count(drain.left)} of ${plural(drain.from, group ? "shard" : "dispatcher")} left`,
  ];
  const origin = toned("muted", `Requested by ${drain.by} at `, entryLink(drain.since));
  return [card(`drain ${name}`, ["Drain of ", nodeLink(name)], left, waiting(drain.waitsFor), origin)];
}

/** @param {api.Changefeed} changefeed */
function copyCards({ name }) {
  const health = query("Changefeeds/GetChangefeed", { name }, 2).data?.changefeed?.health;
  const outlook =
    health?.state === "HEALTH_STATE_COPYING"
      ? "No action is needed: streaming starts when the copy ends."
      : "The changefeed has a problem, which may delay the copy.";
  return (health?.copies ?? []).map((copy) => {
    const table = qualified(copy.table);
    const replica = nonzero(copy.staleSinceUnixMs)
      ? `Meanwhile the sink shows the rows as of ${moment(copy.staleSinceUnixMs)}.`
      : "Meanwhile the table is incomplete at the sink.";
    return h(
      "li",
      { key: `${name} ${table}`, "data-copy": table },
      h("h3", {}, "Copying ", h("bdi", {}, table), " in ", changefeedLink(name)),
      h("p", {}, copyProgress(copy)),
      caption(`${outlook} ${replica}`),
    );
  });
}

/** @param {api.Changefeed[]} changefeeds */
export function copies(changefeeds) {
  const copying = changefeeds.filter(({ health }) => health?.copyCount);
  const total = copying.reduce((sum, { health }) => sum + (health?.copyCount ?? 0), 0);
  const cards = copying.slice(0, SHOWN).flatMap(copyCards).slice(0, SHOWN);
  const rest = total > SHOWN && note(`The changefeeds' pages list the other ${count(total - SHOWN)}.`);
  return cards.length > 0 && section("Copies", [h("ul", { class: "cards" }, cards), rest]);
}

/** @param {number} runningOperators Those of changefeeds. The status does not count those of shards. */
export function inProgress(runningOperators) {
  const barriers = query("Barriers/ListBarriers", { pageSize: SHOWN });
  const operators = query("Operators/ListOperators", { pageSize: SHOWN, includeGroups: true });
  const content = loaded(operators, ({ operators, header, nextPageToken }) => {
    const cards = [
      ...(barriers.data?.barriers.map((barrier) => barrierCard(barrier, Number(barriers.data?.header?.logTimeMs))) ?? []),
      ...(groupList().data?.rows.flatMap(groupBarrierCard).slice(0, SHOWN) ?? []),
      ...(nodeList().data?.nodes.flatMap(drainCard) ?? []),
      ...operators.map((operator) => operatorCard(operator, Number(header?.logTimeMs))),
    ];
    return [
      barriers.error?.reason && errorNote(barriers.error),
      cards.length > 0
        ? h("ul", { class: "cards" }, cards)
        : note(`No move, ${replicates() ? "schema change" : "barrier"} or drain is in progress.`),
      barriers.data?.nextPageToken && note("More barriers are open. Each changefeed's page lists its own."),
      nextPageToken && note(`At least ${count(Math.max(1, runningOperators - SHOWN))} more running.`),
    ];
  });
  return section("In progress", content);
}
