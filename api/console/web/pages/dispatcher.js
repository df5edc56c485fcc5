/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { dispatcherActions } from "../actions/dispatchers.js";
import { query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, count, duration, keys, nonzero, position, tableOf, waiting, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { moment } from "../lib/time.js";
import { concernsAbout } from "../ui/concerns.js";
import { entryList, explanation } from "../ui/history.js";
import { changefeedLink, commas, dispatcherLink, entryLink, nodeLink, operatorLink, ownerLink, workLink } from "../ui/links.js";
import { copyProgress } from "../ui/status.js";
import { advice, buttonLink, caption, columns, facts, loaded, note, pageHeader, section, table, toned } from "../ui/widgets.js";
import { shardPage } from "./shard.js";

/**
 * Says what holds a dispatcher up, if anything does.
 * @param {api.Dispatcher} dispatcher
 */
export function waitsFor({ operator, heldBy, waits, progress }) {
  if (nonzero(operator)) return waiting(query("Operators/GetOperator", { opId: operator }).data?.operator?.waitsFor);
  if (nonzero(heldBy)) return ["Waits for remove operator ", operatorLink(heldBy), ", which holds overlapping keys"];
  if (progress?.skipReason) return toned("critical", `Skipped (${progress.skipReason}): ${progress.skipDetail}`);
  if (progress?.stallReason) return toned("warning", `Stalled (${progress.stallReason}): ${progress.stallDetail}`);
  return waits && "Blocked at a barrier";
}

/** @param {api.Dispatcher} d */
function progressFacts(d) {
  const { progress } = d;
  return {
    Position: position(progress?.position ?? d.position),
    Lag: progress && (progress.idle ? "idle" : duration(progress.lagMs)),
    "Rows in this epoch": progress && count(progress.rows),
    Copy: progress?.copying && copyProgress({ rows: progress.copiedRows, total: progress.copyTotal, etaMs: progress.copyEtaMs }),
  };
}

/** @param {api.Dispatcher} d */
function state(d) {
  return facts({
    Phase: [word(d.phase), " since ", entryLink(d.phaseAt)],
    Owner: ownerLink(d.node),
    "Pinned to": d.pinnedNode && ownerLink(d.pinnedNode),
    Incarnation: d.incarnationText,
    Epoch: d.epochText,
    Operator: operatorLink(d.operator),
    ...progressFacts(d),
    "Recent failures": d.failures > 0 && toned("warning", count(d.failures)),
  });
}

/** @param {api.GetHistoryResponse} history */
function formerOwners({ records }) {
  return table(records.toReversed(), {
    key: (record) => record.seq,
    empty: "No earlier placement is retained.",
    columns: [
      { label: "Node", cell: (record) => ownerLink(record.node) },
      { label: "Epoch", cell: (record) => h("span", { class: "nowrap" }, record.epochText) },
      {
        label: "Until",
        cell: ({ wallMs, endedAt }) => h("span", { class: "nowrap" }, entryLink(endedAt, nonzero(wallMs) && moment(wallMs))),
      },
      { label: "Ended by", wide: true, cell: (record) => [h("code", {}, record.reason), caption(advice(record.detail))] },
    ],
  });
}

/** @param {string} id That of a dispatcher which no longer exists. */
function fate(id) {
  const request = /** @type {const} */ ({ state: "OPERATOR_STATE_FINISHED", dispatcher: id, pageSize: 1 });
  const last = query("Operators/ListOperators", request, 10).data?.operators[0];
  return [
    note("This dispatcher no longer exists."),
    last &&
      facts({
        Changefeed: !last.shard && changefeedLink(last.changefeed),
        Table: last.table,
        "Last operator": [word(last.kind), " ", operatorLink(last.id)],
        Successors: last.made.length > 0 && commas(last.made.map((made) => dispatcherLink(made))),
      }),
  ];
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function dispatcherPage({ id = "" }) {
  // Unlike GetDispatcher, GetHistory also knows a dispatcher that was split, merged or removed.
  const history = query("Dispatchers/GetHistory", { dispatcher: id });
  const d = history.data && query("Dispatchers/GetDispatcher", { dispatcher: id }).data?.dispatcher;
  const known = d ?? history.data?.dispatcher;
  if (known?.shard) return shardPage({ group: known.changefeed, name: known.table });
  const blocker = d && waitsFor(d);
  const title = `Dispatcher ${id}`;
  const header = pageHeader({
    context: d && [workLink(d), ` / ${tableOf(d)} / ${keys(d.span)}`],
    title,
    summary: d && [capitalize(word(d.phase)), d.node && [" on ", nodeLink(d.node)], ". ", blocker],
    actions: d && [dispatcherActions(d), buttonLink(href("map", { dispatcher: id }), "Show on map")],
  });
  return {
    title,
    body: [
      header,
      columns(
        [
          concernsAbout((concern) => concern.dispatcher === id),
          section("Explanation", explanation(query("Explain/ExplainDispatcher", { dispatcher: id }))),
        ],
        [
          section(
            "State",
            loaded(history, ({ dispatcher }) => (dispatcher ? state(d ?? dispatcher) : fate(id))),
          ),
          section("Former owners", loaded(history, formerOwners), "newest first"),
        ],
        section("History", entryList({ filter: { dispatcher: id }, limit: 20 })),
      ),
    ],
  };
}
