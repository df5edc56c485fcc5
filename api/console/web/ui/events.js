// Lists of events.

/** @import * as api from "#api" */
/** @import { Range } from "../data/history.js" */

import { eventsIn } from "../data/history.js";
import { h } from "../lib/dom.js";
import { capitalize, count } from "../lib/format.js";
import { href } from "../lib/route.js";
import { dayOf, timeOfDay } from "../lib/time.js";
import { icon } from "./icons.js";
import { commas, link, shardLink, titledNodeLink } from "./links.js";
import { around } from "./range.js";
import { loaded, note, section, toned } from "./widgets.js";

const BRIEF_SHARDS = 8;

/** @param {api.HistoryEvent} event */
function toneOf({ kind, severity }) {
  if (kind === "resolved") return "good";
  if (severity === "SEVERITY_ACTION_REQUIRED") return "critical";
  return severity === "SEVERITY_WARNING" ? "warning" : "muted";
}

/** @param {api.HistoryEvent} event The links lead to the charts of the event's time. */
function details({ unixMs, nextStep, reason, changefeed, group, node, formerNode }) {
  const then = around(Number(unixMs));
  return [
    nextStep && h("p", { class: "muted" }, `Next step at the time: ${nextStep}`),
    h(
      "small",
      { class: "meta" },
      reason && h("code", {}, reason),
      changefeed && link(href("changefeed", { name: changefeed, ...then }), `Changefeed ${changefeed}`),
      group && link(href("group", { name: group, ...then }), `Group ${group}`),
      formerNode && formerNode !== node && titledNodeLink(formerNode),
      node && titledNodeLink(node),
    ),
  ];
}

/**
 * @param {api.HistoryEvent} event
 * @param {boolean} detailed
 */
function affectedShards({ group, shards, shardCount }, detailed) {
  const shown = detailed ? shards : shards.slice(0, BRIEF_SHARDS);
  const links = commas(shown.map((name) => shardLink(group, name)));
  const rest = Math.max(shardCount, shards.length) - shown.length;
  const noun = shown.length + rest === 1 ? "Affects shard " : "Affects shards ";
  return shards.length > 0 && h("p", { class: "muted" }, noun, links, rest > 0 && ` and ${count(rest)} more`);
}

/** @param {api.HistoryEvent} event */
function itsBarrier({ changefeed, group, barrier, barrierNumber }) {
  const params = group ? { group, name: barrier, number: barrierNumber } : { changefeed, run: barrierNumber, at: barrier };
  return barrier && h("p", {}, link(href("barrier", params), "Reports and outcome"));
}

/**
 * @param {api.HistoryEvent} event
 * @param {boolean} detailed
 */
function row(event, detailed) {
  const { unixMs, kind, summary, cause, by } = event;
  const remarks = toned(
    "muted",
    by && !summary.includes(by) && ` (by ${by})`,
    event.count > 1 && ` (${count(event.count)} similar events)`,
  );
  return h(
    "li",
    { key: `${unixMs} ${summary}`, "data-event": kind },
    h("time", { datetime: new Date(Number(unixMs)).toISOString() }, timeOfDay(unixMs)),
    icon(toneOf(event)),
    h(
      "div",
      {},
      h("p", {}, summary, remarks),
      affectedShards(event, detailed),
      itsBarrier(event),
      cause && h("p", detailed ? { class: "muted" } : { class: "muted clamped", title: cause }, capitalize(cause)),
      detailed && details(event),
    ),
  );
}

/**
 * @param {api.HistoryEvent[]} events Newest first.
 * @param {boolean} detailed
 */
export function eventList(events, detailed) {
  return [...Map.groupBy(events, ({ unixMs }) => dayOf(unixMs))].map(([day, sameDay]) => [
    (detailed || day !== "today") && h("h3", { class: "day" }, capitalize(day)),
    h(
      "ol",
      { key: day, class: "events" },
      sameDay.map((event) => row(event, detailed)),
    ),
  ]);
}

/**
 * @param {string} title
 * @param {{ changefeed?: string, group?: string, node?: string, onlyProblems?: boolean, kinds?: string[] }} filter
 * @param {Range} [range] Applies only if it has an end, so that a quiet hour does not hide the last events.
 */
export function recentEvents(title, filter, range) {
  const { changefeed, group, node, onlyProblems } = filter;
  const fixed = range?.until ? range : undefined;
  const content = loaded(eventsIn({ ...filter, pageSize: 6 }, fixed ?? {}), ({ events }) =>
    events.length > 0 ? eventList(events, false) : note(fixed ? "None in this time range." : "None have been recorded."),
  );
  const times = fixed ? { since: String(fixed.since), until: String(fixed.until) } : { range: "7d" };
  return section(
    title,
    content,
    link(href("events", { changefeed, group, node, kind: onlyProblems ? "problems" : "", ...times }), "View all"),
  );
}
