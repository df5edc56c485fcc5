// Lists of facts, each with the log entry behind it.

/** @import * as api from "#api" */
/** @import { Result } from "../data/cache.js" */
/** @import { Scope } from "../data/entries.js" */

import { proposedAt, recentEntries } from "../data/entries.js";
import { h } from "../lib/dom.js";
import { capitalize, clockTime, nonzero, token } from "../lib/format.js";
import { href } from "../lib/route.js";
import { summarize } from "./changes.js";
import { entryLink, link } from "./links.js";
import { loaded, note, toned } from "./widgets.js";

/** @param {api.LogEntry | undefined} entry */
export function entryTime(entry) {
  const wallMs = proposedAt(entry);
  return wallMs > 0 && h("time", { datetime: new Date(wallMs).toISOString() }, clockTime(wallMs));
}

/**
 * Lists the newest log entries of a scope.
 * @param {Scope} scope
 * @param {(index: string) => string} [address] Where an index leads; by default to its entry.
 */
export function entryList(scope, address = (index) => href("entry", { index })) {
  /** @param {api.LogEntry} entry */
  const item = (entry) => {
    const lines = summarize(entry).map(({ text, tone }) => h("p", { class: tone }, text));
    return h("li", { key: entry.index }, link(address(entry.index), entry.index), h("div", {}, lines), entryTime(entry));
  };
  return loaded(recentEntries(scope), ({ entries, oldest }) => {
    const last = entries.length === scope.limit && entries.at(-1);
    const { changefeed, node, dispatcher, operator } = scope.filter ?? {};
    const older =
      last && href("log", { changefeed, node, dispatcher, operator: operator && token(operator), before: last.index });
    const compacted = oldest > (scope.from ?? 1) && note(`Entries up to ${oldest} are no longer retained.`);
    return [
      entries.length > 0 ? h("ol", { class: "entries" }, entries.map(item)) : note("No matching log entries."),
      older ? note(link(older, "Older entries")) : compacted,
    ];
  });
}

/**
 * Shows the result of an Explain method.
 * @param {Result<{ explanation?: api.Explanation }>} result
 */
export function explanation(result) {
  /** @param {api.ExplanationLine} line */
  const item = ({ text, index, by }) =>
    h(
      "li",
      {},
      h("p", {}, capitalize(text)),
      nonzero(index) && h("p", {}, toned("muted", entryLink(index), by && `, requested by ${by}`)),
    );
  return loaded(result, ({ explanation }) => h("ul", { class: "cards" }, explanation?.lines.map(item)));
}
