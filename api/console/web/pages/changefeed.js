/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { Metric } from "../ui/chart.js" */
/** @import { View } from "../ui/widgets.js" */

import { pauseOrResume, removeChangefeed, setLagThreshold } from "../actions/changefeeds.js";
import { query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { againstLimit, bytes, clockTime, count, labels, nonzero, position, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { barrierTable } from "../ui/barriers.js";
import { charts } from "../ui/chart.js";
import { concernCards } from "../ui/concerns.js";
import { recentEvents } from "../ui/events.js";
import { entryLink, link } from "../ui/links.js";
import { currentRange } from "../ui/range.js";
import { changefeedState, lag, readsPostgres, retainedWal, throughput } from "../ui/status.js";
import { badge, buttonLink, facts, halves, loaded, note, pageHeader, section, tiles, toned } from "../ui/widgets.js";
import { flow, tableRemarks } from "./changefeeds.js";
import { tableSection } from "./tables.js";
import { lastVerification, ownVerification } from "./verification.js";

/** @param {api.SourceStatus | undefined} source */
function slotFacts(source) {
  if (!source) return {};
  const { slot, walStatus, retainedBytes, safeWalBytes, observedUnixMs, stale } = source;
  if (!nonzero(observedUnixMs)) return { "Replication slot": toned("warning", "not inspected") };
  const gone = walStatus === "lost" || walStatus === "missing";
  const room = safeWalBytes ? `room for ${bytes(safeWalBytes)} more` : "no limit";
  return {
    "Replication slot": h("code", {}, slot),
    "Slot status": [
      badge(gone || walStatus === "unreserved" ? "critical" : stale ? "muted" : "good", walStatus),
      stale && toned("warning", ` last inspected at ${clockTime(observedUnixMs)}`),
    ],
    "Retained WAL": gone ? "none" : `${bytes(retainedBytes)}; ${room}`,
  };
}

/** @param {api.Changefeed} changefeed */
function databases({ source, sink, sinkFenced, health, patterns }) {
  return facts({
    Source: h("code", {}, source),
    ...slotFacts(health?.source),
    Sink: [h("code", {}, sink), !sinkFenced && " (checks no fencing tokens)"],
    "Table patterns": patterns?.include.join(", "),
    Excluded: patterns?.exclude.join(", "),
  });
}

/** @param {api.Changefeed} changefeed */
function state({ status, statusAt, statusBy, dispatchers, absent, watermark, hold, placement }) {
  return facts({
    Status: [word(status), nonzero(statusAt) && [" since ", entryLink(statusAt)], statusBy && `, set by ${statusBy}`],
    Watermark: position(watermark),
    "Held by": hold?.text,
    Dispatchers: [count(dispatchers), nonzero(absent) && `, ${count(absent)} absent`],
    "Required labels": labels(placement?.require),
    "Spread by": placement?.spreadBy,
  });
}

/** @param {api.Changefeed} changefeed */
function figures(changefeed) {
  const { lagThresholdMs, tables, health } = changefeed;
  const [lagText, threshold] = againstLimit(health?.lagMs ?? -1, lagThresholdMs);
  const value = health?.lagging && Number(health.lagMs) >= 0 ? toned("critical", lagText) : lag(changefeed);
  return tiles([
    { label: "Lag", value, detail: nonzero(lagThresholdMs) && `threshold ${threshold}` },
    { label: "Throughput", value: throughput(changefeed), detail: "rows per second" },
    {
      label: "Retained WAL",
      value: retainedWal(changefeed),
      detail: readsPostgres(changefeed) ? "at the source" : "the source has no slot",
    },
    { label: "Tables", value: count(tables), detail: tableRemarks(changefeed) },
  ]);
}

/** @param {string} changefeed */
function barrierList(changefeed) {
  const ended = query("Barriers/ListBarriers", { changefeed, ended: true, pageSize: 12 }, 2).data;
  return loaded(query("Barriers/ListBarriers", { changefeed, pageSize: 50 }), ({ barriers, nextPageToken }) => [
    barrierTable([...barriers, ...(ended?.barriers ?? [])]),
    nextPageToken && note("More are open. List them with weir barrier list."),
  ]);
}

/** @param {api.Changefeed} changefeed */
function content(changefeed) {
  const { name, health, lagThresholdMs } = changefeed;
  const range = currentRange("1h");
  /** @type {Metric[]} */
  const metrics = [
    { title: "Lag", column: "lagSeconds", unit: "seconds", threshold: Number(lagThresholdMs) / 1000 },
    { title: "Rows per second", column: "rowsPerSecond", unit: "count" },
  ];
  if (readsPostgres(changefeed)) metrics.push({ title: "Retained WAL", column: "retainedWalBytes", unit: "bytes" });
  return [
    concernCards(health?.concerns),
    ownVerification(name),
    h("div", { key: "figures" }, figures(changefeed), charts(name, range, metrics)),
    tableSection(changefeed),
    halves(
      [
        section("Source and sink", databases(changefeed)),
        readsPostgres(changefeed) && lastVerification(changefeed),
        section("Schema changes and sync points", barrierList(name), link(href("barriers", { changefeed: name }), "View all")),
        section("State", state(changefeed), link(href("log", { changefeed: name }), "Raft log")),
      ],
      [
        recentEvents("Recent errors", { changefeed: name, onlyProblems: true }, range),
        recentEvents("Recent activity", { changefeed: name, kinds: ["request", "schema", "resolved"] }, range),
      ],
    ),
  ];
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function changefeedPage({ name = "" }) {
  const result = query("Changefeeds/GetChangefeed", { name });
  const changefeed = result.data?.changefeed;
  const header = pageHeader({
    context: link(href("changefeeds"), "Changefeeds"),
    title: h("bdi", {}, name),
    status: changefeed && badge(...changefeedState(changefeed)),
    summary: changefeed && flow(changefeed),
    actions: changefeed && [
      pauseOrResume(changefeed),
      setLagThreshold(changefeed),
      buttonLink(href("map", { changefeed: name }), "Show on map"),
      removeChangefeed(changefeed),
    ],
  });
  return { title: `Changefeed ${name}`, body: [header, loaded(result, () => changefeed && content(changefeed))] };
}
