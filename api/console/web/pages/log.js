// The retained log, and one entry of it.

/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { entryAt } from "../data/entries.js";
import { h } from "../lib/dom.js";
import { capitalize, count, parseToken } from "../lib/format.js";
import { href } from "../lib/route.js";
import { describeChange } from "../ui/changes.js";
import { entryList, entryTime } from "../ui/history.js";
import { buttonLink, columns, facts, loaded, note, pageHeader, section, toned } from "../ui/widgets.js";

/**
 * @param {Params} params
 * @returns {View}
 */
export function logPage({ changefeed, node, dispatcher, operator, before }) {
  const about = Object.entries({ changefeed, node, dispatcher, operator }).filter(([, value]) => value);
  const scope = [...about.map(([kind, value]) => `about ${kind} ${value}`), before && `before entry ${before}`].filter(Boolean);
  const filter = { changefeed, node, dispatcher, operator: operator && parseToken(operator) };
  const header = pageHeader({
    title: "Raft log",
    summary: `Changes and rejected requests${scope.map((text) => ` ${text}`).join(",")}. Ticks and watermarks are left out. The log is compacted often; the Events page goes back for days.`,
    actions: scope.length > 0 && buttonLink(href("log"), "Show the whole log"),
  });
  const entries = entryList({ filter, to: before ? Number(before) - 1 : undefined, limit: 50 });
  return { title: "Raft log", body: [header, section("Entries", entries, "newest first")] };
}

/**
 * @param {number} listed
 * @param {number} total
 */
const unlisted = (listed, total) => total > listed && note(`${count(total - listed)} more are not shown.`);

/** @param {api.LogCommand} command */
function commandCard({ kind, fields, by, requestId, verdict }) {
  const details = facts({
    Verdict: verdict?.accepted ? "accepted" : toned("warning", `${verdict?.reason}: ${verdict?.message}`),
    "Requested by": by,
    "Request id": requestId && h("code", {}, requestId),
  });
  return h("li", {}, h("h3", {}, kind), details, fields.length > 0 && h("pre", {}, fields.join("\n")));
}

/** @param {api.LogEntry} entry */
function entryDetails(entry) {
  const { commands, commandCount, changes, changeCount } = entry;
  const items = changes.map((change) => {
    const { subject, predicate, detail, tone = "" } = describeChange(change, entry);
    return h("li", {}, toned(tone, subject, ` ${predicate}`, detail));
  });
  const changed = items.length > 0 ? h("ul", { class: "cards" }, items) : note("The entry changed no object.");
  return columns(
    section("Commands", [h("ul", { class: "cards" }, commands.map(commandCard)), unlisted(commands.length, commandCount)]),
    section("Changes", [changed, unlisted(changes.length, changeCount)]),
    undefined,
  );
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function entryPage({ index = "" }) {
  const result = entryAt(index);
  const entry = result.data?.entry;
  const title = `Log entry ${index}`;
  const header = pageHeader({
    title,
    summary: entry && [capitalize(`term ${entry.term}`), entryTime(entry) && [", proposed at ", entryTime(entry)], "."],
    actions: result.data && [
      buttonLink(href("map", { at: String(Number(index) - 1) }), "Map before this entry"),
      buttonLink(href("map", { at: index }), "Map after this entry"),
    ],
  });
  const internal = note("This is one of Raft's own entries. It holds no command.");
  return { title, body: [header, loaded(result, () => (entry ? entryDetails(entry) : internal))] };
}
