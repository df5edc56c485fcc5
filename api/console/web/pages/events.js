// What happened at a time of day.

/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { changefeedList, groupList, nodeList, replicates } from "../data/cluster.js";
import { eventsIn, nodesInEvents } from "../data/history.js";
import { h } from "../lib/dom.js";
import { capitalize, compareNames, nonzero } from "../lib/format.js";
import { href, route, setParams } from "../lib/route.js";
import { moment } from "../lib/time.js";
import { eventList } from "../ui/events.js";
import { currentRange, rangeControls } from "../ui/range.js";
import { button, buttonLink, emptyState, loaded, note, pageHeader, section, select } from "../ui/widgets.js";

const PAGE_SIZE = 100;
const KINDS = [
  ["", "All events"],
  ["problems", "Problems"],
  ["resolved", "Resolved problems"],
  ["request", "Requests"],
  ["schema", "Schema changes"],
  ["barrier", "Barriers of groups"],
  ["node", "Node changes"],
  ["leader", "Elections"],
];

/**
 * The selected object stays in the menu even if it has been removed, because its events remain.
 * @param {string} noun
 * @param {{ name: string }[]} objects
 */
function objectFilter(noun, objects = []) {
  const value = route().params[noun] ?? "";
  const names = [...new Set([value, ...objects.map(({ name }) => name)])].filter(Boolean).sort(compareNames);
  return names.length > 0 && select(capitalize(noun), noun, value, [["", `All ${noun}s`], ...names.map((name) => [name, name])]);
}

/** @param {string} offset A page token. */
function turnPage(offset) {
  setParams({ offset });
  scrollTo(0, 0);
}

/** @param {api.ListEventsResponse} response */
function results({ events, nextPageToken, oldestUnixMs }) {
  const newest = route().params.offset && button("Newest events", () => turnPage(""));
  const older = nextPageToken && button("Older events", () => turnPage(nextPageToken));
  return [
    events.length > 0
      ? eventList(events, true)
      : emptyState("clock", "No matching events", "Widen the time range, or clear a filter."),
    (newest || older) && h("div", { class: "toolbar pager" }, newest, older),
    !older && nonzero(oldestUnixMs) && note(`The history goes back to ${moment(oldestUnixMs)}.`),
  ];
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function eventsPage({ changefeed, group, node, kind = "", offset }) {
  const range = currentRange("24h");
  const onlyProblems = kind === "problems";
  const request = {
    changefeed,
    group,
    node,
    onlyProblems,
    kinds: kind && !onlyProblems ? [kind] : [],
    pageSize: PAGE_SIZE,
    pageToken: offset,
  };
  const filters = [
    select(
      "Kind",
      "kind",
      kind,
      KINDS.filter(([value]) => value !== "schema" || value === kind || replicates()),
    ),
    objectFilter("changefeed", changefeedList().data?.rows),
    objectFilter("group", groupList().data?.rows),
    objectFilter("node", [...(nodeList().data?.nodes ?? []), ...(nodesInEvents(range).data ?? []).map((name) => ({ name }))]),
  ];
  return {
    title: "Events",
    body: [
      pageHeader({
        title: "Events",
        summary: "Who did what, what failed and why, and when it ended.",
        actions: buttonLink(href("log"), "Raft log"),
      }),
      rangeControls(range),
      section("Timeline", loaded(eventsIn(request, range), results), filters),
    ],
  };
}
