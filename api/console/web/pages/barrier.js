/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { decide } from "../actions/changefeeds.js";
import { query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, keys, nonzero, parseBarrierPosition, position, qualified, tableOf, waiting, word } from "../lib/format.js";
import { concernsAbout } from "../ui/concerns.js";
import { entryList, explanation } from "../ui/history.js";
import { changefeedLink, dispatcherLink, entryLink, nodeLink, ownerLink } from "../ui/links.js";
import { barrierKind, barrierState } from "../ui/status.js";
import { bar, columns, facts, loaded, note, pageHeader, section, table } from "../ui/widgets.js";

/** @param {api.GetBarrierResponse} response */
function state({ barrier }) {
  if (!barrier) return undefined;
  const { spec, members, writer, writerNode } = barrier;
  /** @param {string} remaining */
  const done = (remaining) => {
    const n = Number(members) - Number(remaining);
    return (
      barrier.status !== "BARRIER_STATUS_ENDED" && [bar(n / Number(members)), `${count(n)} of ${count(members)} dispatchers`]
    );
  };
  return facts({
    State: barrierState(barrier),
    Statement: spec?.statement && h("code", {}, spec.statement),
    Affects: spec?.influence === "INFLUENCE_ALL" ? "all tables" : spec?.schema || spec?.tables.map(qualified).join(", "),
    Arrived: done(barrier.behind),
    Passed: done(barrier.unpassed),
    Writer: nonzero(writer) && [dispatcherLink(writer, `dispatcher ${writer}`), " on ", nodeLink(writerNode)],
    "Write permission": nonzero(barrier.permission) && [barrier.permission, ", granted at ", entryLink(barrier.grantedAt)],
    Opened: entryLink(barrier.openedAt),
    Written: entryLink(barrier.writtenAt),
    Ended: entryLink(barrier.endedAt),
    Notes: barrier.notes,
  });
}

/** @param {api.Barrier} barrier */
function missing(barrier) {
  const rows = table(barrier.missing, {
    key: (d) => d.dispatcher,
    empty: "None.",
    columns: [
      { label: "Dispatcher", cell: (d) => dispatcherLink(d.dispatcher) },
      { label: "Span", cell: (d) => `${tableOf(d)} ${keys(d.span)}` },
      { label: "Owner", cell: (d) => ownerLink(d.node) },
      { label: "Phase", cell: (d) => word(d.phase) },
      { label: "Position", cell: (d) => position(d.position), numeric: true },
    ],
  });
  return section("Waiting for", [rows, barrier.missingMore && note("More dispatchers are not shown.")]);
}

/** @param {api.Barrier} barrier */
function history({ changefeed, openedAt, endedAt }) {
  const [from, to] = [Number(openedAt), Number(endedAt) || undefined];
  const entries = entryList({ filter: { changefeed, kinds: ["OBJECT_KIND_BARRIER"] }, from, to, limit: 20 });
  return section("History", entries, "the changefeed's barriers while this one was open");
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function barrierPage({ changefeed = "", run, at = "" }) {
  const request = { changefeed, run, at: parseBarrierPosition(at) };
  const result = query("Barriers/GetBarrier", { ...request, missing: 50 });
  const barrier = result.data?.barrier;
  const title = `Barrier ${at}`;
  const header = pageHeader({
    context: changefeedLink(changefeed),
    title,
    summary: barrier && [barrierKind(barrier), ": ", barrierState(barrier), ". ", waiting(barrier.waitsFor)],
    actions: barrier?.status === "BARRIER_STATUS_NEEDS_DECISION" && decide(barrier),
  });
  return {
    title,
    body: [
      header,
      columns(
        [
          concernsAbout((concern) => concern.changefeed === changefeed && position(concern.barrier) === at),
          barrier && barrier.missing.length > 0 && missing(barrier),
          section("Explanation", explanation(query("Explain/ExplainBarrier", request))),
        ],
        section("State", loaded(result, state)),
        barrier && history(barrier),
      ),
    ],
  };
}
