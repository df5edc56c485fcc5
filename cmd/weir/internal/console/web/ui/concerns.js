// Problems, each with its next step.

/** @import * as api from "#api" */

import { pauseOrResume, recopy } from "../actions/changefeeds.js";
import { query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, duration, nonzero, qualified, token } from "../lib/format.js";
import { href } from "../lib/route.js";
import { barrierLink, dispatcherLink, entryLink, link, operatorLink } from "./links.js";
import { copyable, section, toned, toolbar } from "./widgets.js";

export const concernList = () => query("Overview/ListConcerns", { limit: 50 });

/** @param {api.Concern} concern */
export const needsAction = (concern) => concern.severity === "SEVERITY_ACTION_REQUIRED";

/** @param {api.Concern} concern */
function nextSteps({ changefeed, group, table, barrier, operator, dispatcher, node, command }) {
  const owner = changefeed ? query("Changefeeds/GetChangefeed", { name: changefeed }, 2).data?.changefeed : undefined;
  const skipped = table && owner?.health?.skippedTables.some((skip) => qualified(skip.table) === qualified(table));
  return toolbar(
    owner?.status === "CHANGEFEED_STATUS_FAILED" && command.startsWith("weir changefeed resume") && pauseOrResume(owner),
    skipped && recopy(changefeed, table),
    barrier && barrierLink({ changefeed, at: barrier }, "Barrier"),
    nonzero(operator) && operatorLink(operator, `Operator ${token(operator)}`),
    nonzero(dispatcher) && dispatcherLink(dispatcher, `Dispatcher ${dispatcher}`),
    group && link(href("group", { name: group }), `Group ${group}`),
    node && link(href("node", { name: node }), `Node ${node}`),
    changefeed && link(href("changefeed", { name: changefeed }), `Changefeed ${changefeed}`),
  );
}

/** @param {api.Concern} concern */
function card(concern) {
  const { subject, reason, detail, sinceUnixMs, index, nextStep, statement, command } = concern;
  const age = nonzero(sinceUnixMs) && ` · for ${duration(Math.max(0, Date.now() - Number(sinceUnixMs)))}`;
  return h(
    "li",
    { key: `${subject} ${reason}`, class: needsAction(concern) ? "edge-critical" : "edge-warning" },
    h("h3", {}, capitalize(subject)),
    h("p", {}, capitalize(detail)),
    h("p", {}, toned("muted", h("code", {}, reason), age, nonzero(index) && [" · since ", entryLink(index)])),
    nextStep && h("p", {}, h("strong", {}, "Next step: "), nextStep),
    statement && copyable(statement),
    command && copyable(command),
    nextSteps(concern),
  );
}

/** @param {api.Concern[]} concerns */
export const concernCards = (concerns) => h("ul", { class: "cards" }, concerns.map(card));

/**
 * Shows the concerns about one object, if there are any.
 * @param {(concern: api.Concern) => boolean} about
 */
export function concernsAbout(about) {
  const concerns = concernList().data?.concerns.filter(about) ?? [];
  return concerns.length > 0 && section("Needs attention", concernCards(concerns));
}
