// What is wrong, since when, and what to do; then the changefeeds, the groups and the latest events.

/** @import * as api from "#api" */
/** @import { Result } from "../data/cache.js" */
/** @import { Shape } from "../ui/listing.js" */
/** @import { View } from "../ui/widgets.js" */
/** @typedef {{ level?: keyof typeof TONES, title: string, text: string }} Verdict */

import { changefeedList, clusterStatus, groupList, isWorking, leaderless, nodeList, serverStatus } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, clockTime, count, plural } from "../lib/format.js";
import { href } from "../lib/route.js";
import { concernCards, concernList, needsAction } from "../ui/concerns.js";
import { recentEvents } from "../ui/events.js";
import { icon } from "../ui/icons.js";
import { link } from "../ui/links.js";
import { sorted } from "../ui/listing.js";
import { changefeedState, groupState } from "../ui/status.js";
import { halves, loaded, section, table, tiles } from "../ui/widgets.js";
import { changefeedShape } from "./changefeeds.js";
import { groupShape } from "./groups.js";
import { copies, inProgress } from "./progress.js";

const SHOWN = 10;
const TONES = /** @type {const} */ ({ ok: "good", warning: "warning", action: "critical" });

/** @type {(text: string) => Verdict} */
const unknown = (text) => ({ level: "warning", title: "Cluster health is unknown", text });

/** @type {(concerns: api.Concern[]) => Verdict} */
function withoutLeader(concerns) {
  const fenced = concerns.some((concern) => concern.reason === "SERVER_FENCED" && needsAction(concern));
  if (!fenced || clusterStatus().data?.members.some(({ inContact }) => inContact))
    return unknown("This server cannot reach a leader.");
  const text = "Nothing can start, unless a majority of the servers is up where this one cannot reach it.";
  return { level: "action", title: "No quorum: work has stopped, except in failsafe mode", text };
}

/** Every page keeps the server's status, so its time is known even if the outage began on another page. */
function silence() {
  const { data } = serverStatus();
  const since = data ? ` It last did at ${clockTime(data.receivedAt)}.` : "";
  return `The server does not respond.${since} Open the console of another server, or run weir status to see which ones are down.`;
}

/** @param {api.Concern[]} concerns */
function affected(concerns) {
  const names = [...new Set(concerns.map(({ changefeed, subject }) => (changefeed ? `changefeed ${changefeed}` : subject)))];
  return `Affected: ${names.slice(0, 3).join(", ")}${names.length > 3 ? " and others" : ""}.`;
}

/**
 * A missing or stale list of concerns must never read as "healthy".
 * @returns {Verdict}
 */
function verdict() {
  const { data, error } = concernList();
  if (error) return unknown(error.reason ? capitalize(error.message) : silence());
  if (!data) return { title: "Overview", text: "Checking the cluster…" };
  if (data.header?.stale || leaderless()) return withoutLeader(data.concerns);
  const { concerns, total } = data;
  if (total === 0) return { level: "ok", title: "Nothing needs attention", text: "No part of the cluster reports a problem." };
  const urgent = concerns.filter(needsAction).length;
  if (urgent === 0) return { level: "warning", title: plural(total, "warning"), text: affected(concerns) };
  const partial = urgent === concerns.length && total > urgent;
  const title = `${partial ? "At least " : ""}${plural(urgent, "problem")} ${urgent === 1 ? "needs" : "need"} action`;
  const warnings = !partial && total > urgent ? ` The cluster also has ${plural(total - urgent, "warning")}.` : "";
  return { level: "action", title, text: affected(concerns.filter(needsAction)) + warnings };
}

/**
 * @template T
 * @param {T[] | undefined} all
 * @param {(item: T) => boolean} isWell
 * @param {string} detail
 */
function share(all, isWell, detail) {
  if (!all) return { value: "–", detail: "unknown" };
  if (all.length === 0) return { value: "0", detail: "none yet" };
  const well = all.filter(isWell).length;
  return /** @type {const} */ ({
    value: `${count(well)} of ${count(all.length)}`,
    detail,
    tone: well === all.length ? "good" : "",
  });
}

/** @param {boolean} replicates */
function figures(replicates) {
  /** @type {<T>(result: Result<T>) => T | undefined} */
  const current = ({ data, error }) => (error || leaderless() ? undefined : data);
  const agents = current(nodeList())?.nodes.filter((node) => !node.group && node.status !== "NODE_STATUS_GONE");
  const isWell = (/** @type {api.Changefeed} */ changefeed) => ["good", "busy"].includes(changefeedState(changefeed)[0]);
  const servers = clusterStatus();
  const workers = current(nodeList())?.nodes.filter((node) => node.group);
  const groups = {
    label: "Groups",
    href: href("groups"),
    ...share(current(groupList())?.rows, (group) => groupState(group)[0] === "good", "healthy"),
  };
  const work = replicates
    ? [
        { label: "Changefeeds", href: href("changefeeds"), ...share(current(changefeedList())?.rows, isWell, "healthy") },
        groups,
        { label: "Agents", href: href("cluster"), ...share(agents, isWorking, "live") },
      ]
    : [groups, { label: "Workers", href: href("groups"), ...share(workers, isWorking, "live") }];
  return tiles([
    ...work,
    {
      label: "Servers",
      href: href("cluster"),
      ...share(servers.error ? undefined : servers.data?.members, ({ reachable }) => reachable, "reachable"),
    },
  ]);
}

/**
 * Shows the beginning of a list, problems first.
 * @template T
 * @param {Result<{ rows: T[] }>} result
 * @param {Shape<T>} shape
 */
function excerpt(result, shape) {
  const total = result.data?.rows.length ?? 0;
  const content = loaded(result, ({ rows }) => (total > 0 ? table(sorted(rows, shape).slice(0, SHOWN), shape) : shape.empty));
  return section(
    capitalize(shape.noun),
    content,
    total > 0 && link(href(shape.noun), total > SHOWN ? `View all ${count(total)}` : "View all"),
  );
}

/** @returns {View} */
export function overviewPage() {
  const { level, title, text } = verdict();
  const { concerns, total } = concernList().data ?? {};
  const [changefeeds, groups] = [changefeedList(), groupList()];
  const replicates = Boolean(changefeeds.data?.rows.length);
  const showsGroups = !replicates || Boolean(groups.data?.rows.length);
  const headline = h(
    "div",
    {},
    h("h1", { "data-headline": level, "aria-live": "polite" }, title),
    h("p", { class: "muted" }, text),
  );
  return {
    title,
    body: [
      h("header", { class: "headline" }, icon(level ? TONES[level] : "muted"), headline),
      concernCards(concerns, total),
      figures(replicates),
      copies(changefeeds.data?.rows ?? []),
      replicates && excerpt(changefeeds, changefeedShape),
      halves(
        [showsGroups && excerpt(groups, groupShape), inProgress(clusterStatus().data?.runningOperators ?? 0)],
        recentEvents("Recent events", {}),
      ),
    ],
  };
}
