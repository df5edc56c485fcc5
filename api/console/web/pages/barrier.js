// One barrier of a changefeed or a group: whose reports have counted, who has acted, and the outcome.

/** @import * as api from "#api" */
/** @import { Result } from "../data/cache.js" */
/** @import { Params } from "../lib/route.js" */
/** @import { Column, View } from "../ui/widgets.js" */

import { decide } from "../actions/changefeeds.js";
import { cancelBarrier } from "../actions/groups.js";
import { query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import {
  capitalize,
  count,
  duration,
  keys,
  nonzero,
  parseBarrierPosition,
  position,
  qualified,
  tableOf,
  token,
  waiting,
  word,
} from "../lib/format.js";
import { missingShards, opened } from "../ui/barriers.js";
import { concernsAbout } from "../ui/concerns.js";
import { explanation } from "../ui/history.js";
import { changefeedLink, dispatcherLink, entryLink, groupLink, ownerLink, shardLink } from "../ui/links.js";
import { listing } from "../ui/listing.js";
import { barrierKind, barrierState, groupBarrierState } from "../ui/status.js";
import { badge, bar, caption, facts, halves, loaded, note, pageHeader, section, table } from "../ui/widgets.js";

const REPORTS_PER_SECOND = 1000;

/**
 * Polls a barrier with its record. The longer that is, the rarer its refresh.
 * @template {"Barriers/GetBarrier" | "Groups/GetGroupBarrier"} M
 * @param {M} method
 * @param {api.Methods[M]["request"]} request
 */
function withRecord(method, request) {
  const whole = { ...request, record: true };
  /** @type {Result<{ barrier?: { record?: api.BarrierRecord } }>} */
  const known = query(method, whole, Infinity);
  return query(method, whole, 1 + Math.floor((known.data?.barrier?.record?.reports.length ?? 0) / REPORTS_PER_SECOND));
}

/**
 * @param {api.BarrierRecord | undefined} record
 * @param {string} group Empty for a changefeed.
 */
function reports(record, group) {
  const rows = record?.reports ?? [];
  const changedOwner = new Set(rows.filter(({ droppedAt }) => nonzero(droppedAt)).map(({ dispatcher }) => dispatcher));
  /** @type {(report: api.CountedReport) => import("../ui/status.js").State} */
  const state = ({ droppedAt }) => (nonzero(droppedAt) ? ["warning", "dropped"] : ["good", "counted"]);
  const why = group ? "Its ownership ended at " : "Its successor reported at ";
  /** @type {Column<api.CountedReport>[]} */
  const columns = [
    group
      ? { label: "Shard", cell: (r) => shardLink(group, r.table) }
      : { label: "Dispatcher", cell: (r) => [dispatcherLink(r.dispatcher), " ", h("bdi", {}, r.table || "(trigger)")] },
    { label: group ? "Worker" : "Owner", cell: (r) => ownerLink(r.node) },
    { label: group ? "Token" : "Epoch", numeric: true, cell: (r) => (group ? r.token : token(r.token)) },
    { label: "Reported", cell: (r) => entryLink(r.at) },
    {
      label: "Result",
      wide: true,
      cell: (r) => [badge(...state(r)), nonzero(r.droppedAt) && caption([why, entryLink(r.droppedAt)])],
    },
  ];
  const content = listing(
    { rows },
    {
      noun: "reports",
      key: (r) => `${r.dispatcher} ${r.token}`,
      text: (r) => `${r.table} ${group ? "" : r.dispatcher} ${r.at} ${r.node}`,
      state,
      rank: (r) => (changedOwner.has(r.dispatcher) ? 0 : 1),
      empty: !record?.incomplete && note("No report has counted."),
      columns,
    },
  );
  return section("Reports", [content, record?.incomplete && note(record.incomplete)], "only a current owner's report counts");
}

/**
 * @param {number} n
 * @param {number} total
 * @param {string} noun
 */
const share = (n, total, noun) => [bar(n / total), `${count(n)} of ${count(total)} ${noun}`];

/** @param {api.Barrier} barrier */
function changefeedFacts(barrier) {
  const { spec, members, writer, writerNode, writerEpoch, permission } = barrier;
  /** @param {string} remaining */
  const done = (remaining) =>
    !nonzero(barrier.endedAt) && share(Number(members) - Number(remaining), Number(members), "dispatchers");
  return facts({
    State: barrierState(barrier),
    Statement: spec?.statement && h("code", {}, spec.statement),
    Affects: spec?.influence === "INFLUENCE_ALL" ? "all tables" : spec?.schema || spec?.tables.map(qualified).join(", "),
    Arrived: done(barrier.behind),
    Passed: done(barrier.unpassed),
    Writer: nonzero(writer) && [
      dispatcherLink(writer, `dispatcher ${writer}`),
      writerNode && [" on ", ownerLink(writerNode)],
      ` under epoch ${token(writerEpoch)}`,
    ],
    "Write permission": nonzero(permission) && [permission, ", granted at ", entryLink(barrier.grantedAt)],
    Opened: [opened(barrier), " at ", entryLink(barrier.openedAt)],
    Written: entryLink(barrier.writtenAt),
    Ended: entryLink(barrier.endedAt),
    Notes: barrier.notes,
  });
}

/** @param {api.Barrier} barrier */
function missingDispatchers(barrier) {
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

/**
 * @param {Params} params
 * @returns {View}
 */
function ofChangefeed({ changefeed = "", run, at = "" }) {
  const request = { changefeed, run, at: parseBarrierPosition(at) };
  const result = withRecord("Barriers/GetBarrier", { ...request, missing: 50 });
  const barrier = result.data?.barrier;
  const title = `Barrier ${at}`;
  const header = pageHeader({
    context: changefeedLink(changefeed),
    title,
    summary: barrier && [barrierKind(barrier), ": ", barrierState(barrier), ". ", waiting(barrier.waitsFor)],
    actions: barrier?.status === "BARRIER_STATUS_NEEDS_DECISION" && decide(barrier),
  });
  const content = () =>
    barrier && [
      concernsAbout((concern) => concern.changefeed === changefeed && position(concern.barrier) === at),
      barrier.missing.length > 0 && missingDispatchers(barrier),
      reports(barrier.record, ""),
      halves(
        section("State", changefeedFacts(barrier)),
        section("Explanation", explanation(query("Explain/ExplainBarrier", request))),
      ),
    ];
  return { title, body: [header, loaded(result, content)] };
}

/** @param {api.GroupBarrier} barrier */
function outcome({ state, cancelCause, begun, endedBeforeRequest }) {
  if (state === "GROUP_BARRIER_STATE_CANCELED")
    return `${capitalize(cancelCause)}.${begun ? " Its action may have committed." : ""}`;
  if (state !== "GROUP_BARRIER_STATE_COMPLETED") return undefined;
  if (endedBeforeRequest) return "An earlier barrier of this name had committed the action.";
  return begun ? "The action succeeded." : "All shards arrived. The workers have no action.";
}

/** @param {api.GroupBarrier} barrier */
function groupFacts(barrier) {
  const { group, shards, arrived, lastActor, attempts, requestedBy, endedAt } = barrier;
  return facts({
    State: groupBarrierState(barrier),
    Outcome: outcome(barrier),
    Kind: barrier.checkpoint && "checkpoint, at which no shard waits",
    Arrived: shards > 0 && share(arrived, shards, "shards"),
    Action: lastActor && [
      lastActor.shard ? shardLink(group, lastActor.shard, `Shard ${lastActor.shard}`) : "A former shard",
      lastActor.node && [" on ", ownerLink(lastActor.node)],
      ` with token ${lastActor.token}`,
      Number(attempts) > 1 && `, in attempt ${attempts}`,
    ],
    "Action fails with": barrier.actor?.failure,
    Opened: [opened(barrier), " at ", entryLink(barrier.openedAt)],
    "Opened by": barrier.foundInStream ? "a shard that found it in its stream" : requestedBy,
    Ended: nonzero(endedAt) && [`after ${duration(barrier.openMs)} at `, entryLink(endedAt)],
    Deadline: !nonzero(endedAt) && !barrier.begun && `${duration(barrier.timeoutMs)} after its opening`,
  });
}

/**
 * @param {Params} params
 * @returns {View}
 */
function ofGroup({ group = "", name = "", number }) {
  const result = withRecord("Groups/GetGroupBarrier", { group, name, number });
  const barrier = result.data?.barrier;
  const isOpen = barrier && !nonzero(barrier.endedAt);
  const header = pageHeader({
    context: groupLink(group),
    title: ["Barrier ", h("bdi", {}, name)],
    summary: barrier && (outcome(barrier) ?? waiting(barrier.waitsFor)),
    actions: isOpen && cancelBarrier(barrier),
  });
  const content = () =>
    barrier && [
      isOpen && concernsAbout((concern) => concern.group === group && concern.reason.startsWith("BARRIER_")),
      barrier.missing.length > 0 && section("Waiting for", missingShards(barrier)),
      reports(barrier.record, group),
      section("State", groupFacts(barrier)),
    ];
  return { title: `Barrier ${name}`, body: [header, loaded(result, content)] };
}

/** @param {Params} params */
export const barrierPage = (params) => (params.group ? ofGroup(params) : ofChangefeed(params));
