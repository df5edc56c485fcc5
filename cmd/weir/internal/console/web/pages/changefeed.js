/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { pauseOrResume, recopy } from "../actions/changefeeds.js";
import { query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, clockTime, count, labels, mebibytes, nonzero, position, qualified, word } from "../lib/format.js";
import { href } from "../lib/route.js";
import { concernsAbout } from "../ui/concerns.js";
import { entryList } from "../ui/history.js";
import { barrierLink, entryLink, link } from "../ui/links.js";
import { barrierKind, barrierState, changefeedHealth, copyProgress, lag, throughput } from "../ui/status.js";
import { buttonLink, columns, facts, loaded, pageHeader, pager, section, table, toned } from "../ui/widgets.js";

/** @param {api.SourceStatus | undefined} source */
function slotFacts(source) {
  if (!source) return {};
  const { slot, walStatus, retainedBytes, safeWalBytes, observedUnixMs, stale } = source;
  if (!nonzero(observedUnixMs)) return { "Replication slot": toned("warning", "not inspected") };
  const gone = walStatus === "lost" || walStatus === "missing";
  const room = safeWalBytes ? `room for ${mebibytes(safeWalBytes)} more` : "no limit";
  return {
    "Replication slot": [
      h("code", {}, slot),
      ": ",
      gone || walStatus === "unreserved" ? toned("critical", walStatus) : walStatus,
      stale && [" ", toned("warning", `(stale: last inspected at ${clockTime(observedUnixMs)})`)],
    ],
    "Retained WAL": gone ? "none" : `${mebibytes(retainedBytes)}; ${room}`,
  };
}

/** @param {api.GetChangefeedResponse} response */
function state({ changefeed }) {
  if (!changefeed) return undefined;
  const { status, statusAt, statusBy, dispatchers, absent, watermark, hold } = changefeed;
  return facts({
    Status: [word(status), nonzero(statusAt) && [" since ", entryLink(statusAt)], statusBy && `, set by ${statusBy}`],
    Health: changefeedHealth(changefeed),
    Lag: lag(changefeed),
    "Rows per second": throughput(changefeed),
    Watermark: position(watermark),
    "Watermark held by": hold?.text,
    Dispatchers: [count(dispatchers), nonzero(absent) && `, ${count(absent)} absent`],
    Source: h("code", {}, changefeed.source),
    ...slotFacts(changefeed.health?.source),
    Sink: [h("code", {}, changefeed.sink), !changefeed.sinkFenced && " (checks no fencing tokens)"],
    "Required labels": labels(changefeed.placement?.require),
    "Spread by": changefeed.placement?.spreadBy,
  });
}

/**
 * @param {api.Changefeed} changefeed
 * @param {api.ListTablesResponse} list
 */
function tableList({ name, health }, { tables, nextPageToken }) {
  /** @param {api.Table} row */
  const progress = (row) => {
    /** @param {{ table?: api.TableRef }} item */
    const same = ({ table }) => table?.schema === row.schema && table.name === row.name;
    const [skipped, copy] = [health?.skippedTables.find(same), health?.copies.find(same)];
    if (skipped) return toned("critical", `skipped: ${skipped.reason}`);
    if (copy) return ["copying ", copyProgress(copy)];
    return row.dropping ? toned("warning", "dropping") : "–";
  };
  const rows = table(tables, {
    key: (row) => row.id,
    empty: "The changefeed has no table.",
    columns: [
      { label: "Table", cell: (row) => link(href("map", { changefeed: name, table: qualified(row) }), qualified(row)) },
      { label: "Spans", cell: (row) => count(row.dispatchers), numeric: true },
      { label: "Copy", cell: progress },
      { label: "Action", cell: (row) => recopy(name, row), numeric: true },
    ],
  });
  return [rows, pager(nextPageToken)];
}

/** @param {string} changefeed */
function barrierList(changefeed) {
  const ended = query("Barriers/ListBarriers", { changefeed, ended: true, pageSize: 5 }, 2).data?.barriers ?? [];
  return loaded(query("Barriers/ListBarriers", { changefeed, pageSize: 50 }), ({ barriers }) =>
    table([...barriers, ...ended], {
      key: (barrier) => `${barrier.run} ${position(barrier.at)}`,
      empty: "No barrier is open or retained.",
      columns: [
        { label: "Position", cell: (barrier) => barrierLink(barrier) },
        { label: "State", cell: barrierState },
        { label: "Statement", cell: (barrier) => h("code", {}, barrier.spec?.statement || barrierKind(barrier)) },
      ],
    }),
  );
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function changefeedPage({ name = "", page }) {
  const result = query("Changefeeds/GetChangefeed", { name });
  const changefeed = result.data?.changefeed;
  const header = pageHeader({
    title: ["Changefeed ", h("bdi", {}, name)],
    summary: changefeed && ["Health: ", changefeedHealth(changefeed), ". ", capitalize(changefeed.health?.detail ?? "")],
    actions: changefeed && [pauseOrResume(changefeed), buttonLink(href("map", { changefeed: name }), "Show on map")],
  });
  const tables = query("Tables/ListTables", { changefeed: name, pageSize: 25, pageToken: page }, 2);
  return {
    title: `Changefeed ${name}`,
    body: [
      header,
      columns(
        [concernsAbout((concern) => concern.changefeed === name), section("State", loaded(result, state))],
        changefeed && [
          section(
            "Tables",
            loaded(tables, (list) => tableList(changefeed, list)),
            count(changefeed.tables),
          ),
          section("Barriers", barrierList(name), "open, then recently ended"),
        ],
        changefeed && section("History", entryList({ filter: { changefeed: name }, limit: 20 })),
      ),
    ],
  };
}
