// The ownership map: tables as cards, and spans coloured by owner, now or at an earlier log index.

/** @import * as api from "#api" */
/** @import { Ownership, Span } from "../data/ownership.js" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { dispatcherActions } from "../actions/dispatchers.js";
import { isUnresponsive, nodeList, query } from "../data/cluster.js";
import { entryAt } from "../data/entries.js";
import { live } from "../data/live.js";
import { forgetPast, ownershipAt } from "../data/past.js";
import { h } from "../lib/dom.js";
import { keys, nonzero, word } from "../lib/format.js";
import { invalidate } from "../lib/frame.js";
import { hrefWith, route } from "../lib/route.js";
import { waitsFor } from "../pages/dispatcher.js";
import { entryList, entryTime } from "../ui/history.js";
import { dispatcherLink, entryLink, operatorLink, ownerLink, shardLink, workLink } from "../ui/links.js";
import { facts, loaded, note, section, toolbar } from "../ui/widgets.js";
import { mapCanvas, paintMap } from "./canvas.js";
import { filters, legend, mapSettings } from "./controls.js";
import { spanList } from "./list.js";
import { timeline } from "./timeline.js";
import { troubledSpans } from "./trouble.js";

/**
 * @param {Span} span
 * @param {boolean} past Progress is not in the log, and actions apply to the present, so both are left out.
 */
function selection(span, past) {
  const current = past ? undefined : query("Dispatchers/GetDispatcher", { dispatcher: span.id }).data?.dispatcher;
  const details = facts({
    Dispatcher: !span.shard && dispatcherLink(span.id),
    Table: !span.shard && [workLink(span.table), ` / ${span.table.label}`],
    Shard: span.shard && [workLink(span.table), " / ", shardLink(span.table.changefeed, span.shard)],
    Keys: !span.shard && keys(span),
    Owner: [ownerLink(span.node), ", ", word(span.phase)],
    "Previous owner": span.previous && ownerLink(span.previous),
    Operator: nonzero(span.operator) && operatorLink(span.operator),
    Status: current && waitsFor(current),
  });
  return section(span.shard ? "Selected shard" : "Selected span", [details, current && toolbar(dispatcherActions(current))]);
}

/**
 * @param {Span | undefined} selected
 * @param {string | undefined} shownAt
 */
function sidebar(selected, shownAt) {
  const entries =
    ownersShown && entryList({ to: Number(shownAt) || undefined, limit: 15, afterWatch: true }, (at) => hrefWith({ at }));
  return h(
    "aside",
    { "aria-label": "Details", class: selected && "selected" },
    selected ? selection(selected, Boolean(shownAt)) : note("Select a cell with a click or the arrow keys."),
    section("Recent changes", entries, shownAt && `up to entry ${shownAt}`),
  );
}

/**
 * @param {string} at
 * @param {string | undefined} shownAt
 */
function pastNotice(at, shownAt) {
  const time = shownAt === at && entryTime(entryAt(at).data?.entry);
  const text =
    shownAt === at
      ? ["Showing the state after ", entryLink(at), time && [", ", time], ". Actions are off."]
      : `Loading entry ${at}…`;
  return h("p", { class: "past" }, text);
}

/**
 * Leases are not in the log, so an earlier state shows only fences.
 * @param {Ownership} ownership
 * @param {api.Node[]} current
 */
function suspectNodes(ownership, current) {
  const fenced = [...ownership.nodes.values()].filter(({ status }) => status === "NODE_STATUS_FENCED");
  return new Set([...fenced, ...current.filter(isUnresponsive)].map(({ name }) => name));
}

/**
 * In a large cluster, the marks and the recent changes are much work for the servers and the page. They are requested only once
 * the owners are on the screen, so that they do not delay them.
 */
let ownersShown = false;

function noteOwnersShown() {
  if (ownersShown) return;
  requestAnimationFrame(() => {
    ownersShown = true;
    invalidate();
  });
}

function loadingPast() {
  const { at } = route().params;
  return at !== undefined && ownershipAt(at).at !== at;
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function mapPage(params) {
  const { at, node, view } = params;
  const past = at ? ownershipAt(at) : void forgetPast();
  // The previous state stays on screen until the requested one has loaded.
  const result = past?.at ? past : live;
  const ownership = result.data;
  if (ownership || result.error) noteOwnersShown();
  const settings = mapSettings(ownership, params);
  const { tables, cell, changesOnly } = settings;
  const selected = ownership?.spans.get(params.dispatcher ?? "");
  const troubles = ownership && ownersShown && !at ? troubledSpans(ownership, params.changefeed) : undefined;
  const content = loaded(result, ({ spans }) => {
    if (tables.length === 0) return note(spans.size > 0 ? "Nothing matches the filter." : "The cluster has no work yet.");
    return view === "list" ? spanList(tables, node, Number(params.page) || 0, troubles) : mapCanvas(selected);
  });
  const suspect = ownership && suspectNodes(ownership, at ? [] : (nodeList().data?.nodes ?? []));
  return {
    title: "Ownership",
    body: [
      h("h1", { class: "visually-hidden" }, "Ownership"),
      h(
        "div",
        { class: "map-controls" },
        filters(ownership, params, settings),
        ownership && legend(ownership, tables, node, troubles),
      ),
      h("div", { class: "map-area", "aria-busy": loadingPast() }, content),
      (ownership || result.error) && sidebar(selected, past?.data && past.at),
      h("div", { class: "map-time" }, at && pastNotice(at, past?.at), timeline(at, loadingPast, ownersShown)),
    ],
    afterRender: () => suspect && paintMap(tables, cell, { selected, node, changesOnly, suspect, troubles }),
  };
}
