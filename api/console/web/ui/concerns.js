// Problems, each with its cause, its age and its next step.

/** @import * as api from "#api" */

import { needsRecopy, recopy, resume, resumeWithRecopy } from "../actions/changefeeds.js";
import { resumeFailedShards, resumeGroup, resumeShard } from "../actions/groups.js";
import { clearDrain } from "../actions/nodes.js";
import { verify } from "../actions/verification.js";
import { leaderless, query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, count, duration, nonzero, token } from "../lib/format.js";
import { href, route } from "../lib/route.js";
import { moment } from "../lib/time.js";
import { icon } from "./icons.js";
import { barrierLink, groupBarrierHref, link, operatorLink, shardLink, titledNodeLink } from "./links.js";
import { around } from "./range.js";
import { buttonLink, copyable, note, toned, toolbar } from "./widgets.js";

const GROUP_MANUAL = "https://github.com/weir-project/weir/blob/main/docs/shards/troubleshooting.md#";

export const concernList = () => query("Overview/ListConcerns", { limit: 50 });

/** @param {api.Concern} concern */
export const needsAction = (concern) => concern.severity === "SEVERITY_ACTION_REQUIRED";

/**
 * Offers the server's suggested command as a button, so that the page never proposes a remedy of its own.
 * @param {api.Concern} concern
 */
function remedy(concern) {
  const { reason, command, changefeed, group, shard, table, node } = concern;
  const suggests = (/** @type {string} */ verb) => command.startsWith(`weir ${verb} `);
  if (suggests("changefeed resume")) return (needsRecopy(concern) ? resumeWithRecopy : resume)(concern, changefeed);
  if (suggests("changefeed verify"))
    return toolbar(
      verify(concern, changefeed, false, table),
      reason === "REPLICA_DIFFERS" && verify(concern, changefeed, true, table),
    );
  if (suggests("table copy")) return table && recopy(concern, changefeed, table);
  if (command === `weir group resume ${group}`) return resumeGroup(concern, group);
  if (command === `weir group resume ${group} --failed`) return resumeFailedShards(concern, group);
  if (suggests("group resume")) return shard && resumeShard(concern, group, shard);
  if (suggests("group barrier --cancel")) {
    const open = query("Groups/GetGroup", { name: group }, 2).data?.group?.barrier;
    return open && route().page !== "barrier" && buttonLink(groupBarrierHref(open), "Open the barrier");
  }
  return (suggests("node clear") || suggests("group drain --cancel")) && node && clearDrain(concern, node);
}

/** @param {api.Concern} concern */
function related({ reason, changefeed, group, shard, barrier, operator, node, server, sinceUnixMs }) {
  const objects = Object.entries({ changefeed, group }).filter(([page, name]) => name && page !== route().page);
  return [
    objects.map(([page, name]) => link(href(page, { name }), `${capitalize(page)} ${name}`)),
    node && route().page !== "node" && titledNodeLink(node),
    shard && route().page !== "shard" && shardLink(group, shard, `Shard ${shard}`),
    barrier && barrierLink({ changefeed, at: barrier }, "Barrier"),
    nonzero(operator) && operatorLink(operator, `Operator ${token(operator)}`),
    server && route().page !== "cluster" && link(href("cluster"), "Servers"),
    nonzero(sinceUnixMs) && link(href("events", around(Number(sinceUnixMs))), "Events at that time"),
    group && h("a", { href: GROUP_MANUAL + encodeURIComponent(reason.toLowerCase()), rel: "noreferrer" }, "Manual"),
  ];
}

/** @param {api.Concern} concern */
function card(concern) {
  const { subject, reason, summary, cause, sinceUnixMs, nextStep, statement, command } = concern;
  const tone = needsAction(concern) ? "critical" : "warning";
  const since =
    nonzero(sinceUnixMs) && ` · since ${moment(sinceUnixMs)} (${duration(Math.max(0, Date.now() - Number(sinceUnixMs)))})`;
  const problem = h(
    "div",
    {},
    h("small", {}, toned(tone, icon(tone), h("strong", {}, needsAction(concern) ? "Needs action" : "Warning")), since),
    h("h2", { "data-part": "summary" }, summary),
    cause && h("p", { "data-part": "cause" }, cause),
    h("small", { class: "meta" }, h("code", {}, reason), related(concern)),
  );
  const step = h(
    "div",
    {},
    h("small", {}, h("strong", {}, "Next step")),
    h("p", { "data-part": "next-step" }, nextStep),
    statement && copyable(statement, "statement"),
    command && copyable(command),
    !leaderless() && remedy(concern),
  );
  return h("li", { key: `${subject} ${reason}`, class: `edge-${tone}`, "data-concern": reason }, problem, nextStep && step);
}

/** @param {api.Concern[] | undefined} concerns */
export function concernCards(concerns = [], total = 0) {
  // The cluster's list is sorted by urgency, but a group's own is sorted by the likely cause.
  const cards = concerns.toSorted((a, b) => Number(needsAction(b)) - Number(needsAction(a))).map(card);
  const rest = total > concerns.length && note(`${count(total - concerns.length)} more are not shown.`);
  return (
    concerns.length > 0 &&
    h("section", { key: "concerns", class: "concerns", "aria-label": "Needs attention" }, h("ul", {}, cards), rest)
  );
}

/**
 * Shows the concerns about one object, if there are any.
 * @param {(concern: api.Concern) => boolean} about
 */
export function concernsAbout(about) {
  return concernCards(concernList().data?.concerns.filter(about));
}
