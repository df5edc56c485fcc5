// Shows the state of a request in the action dialog.

/** @import { ApiError } from "../data/client.js" */
/** @import { Child } from "../lib/dom.js" */
/** @import { Request } from "./request.js" */

import { query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { nonzero } from "../lib/format.js";
import { entryLink, operatorLink } from "../ui/links.js";
import { operatorState, operatorTitle } from "../ui/status.js";
import { advice, facts } from "../ui/widgets.js";

/**
 * @param {string} edge
 * @param {string} title
 * @param {Child[]} content
 */
const box = (edge, title, ...content) => h("div", { class: `outcome ${edge}` }, h("h3", {}, title), content);

/** @param {string} opId */
const operatorOf = (opId) => query("Operators/GetOperator", { opId }).data?.operator;

/**
 * Finds the operator that won a race. Most operators end within a fraction of a second. The losing request is then rejected for
 * the state that the winner has left, and the rejection does not name the winner.
 * @param {ApiError} error
 */
function winnerOf({ reason, facts: { operator, dispatcher } }) {
  if (reason === "OPERATOR_EXISTS" && operator) return operatorOf(operator);
  if (!dispatcher || !["NOT_OWNER", "ALREADY_OWNED", "UNKNOWN_DISPATCHER", "STATE_CHANGED"].includes(reason)) return undefined;
  return query("Operators/ListOperators", { state: "OPERATOR_STATE_FINISHED", dispatcher, pageSize: 1 }, Infinity).data
    ?.operators[0];
}

/**
 * @param {ApiError | undefined} error
 * @returns {Child}
 */
function failure(error) {
  if (!error) return undefined;
  const winner = winnerOf(error);
  return [
    advice(error.message, error.facts),
    error.reason === "PERMISSION_DENIED" &&
      h("p", {}, "Actions need an administrator's certificate, which has the role operator."),
    facts({
      "Conflicting operator": winner && [operatorLink(winner.id), ": ", operatorTitle(winner), ", ", operatorState(winner)],
      "Requested by": winner ? [winner.by, " at ", entryLink(winner.since)] : error.facts.by,
      Reason: error.reason && h("code", {}, error.reason),
    }),
  ];
}

/**
 * @param {Request} request
 * @param {string} effect
 */
export function outcome({ state, error, result, checkedAt, uncertain, alsoEnds }, effect) {
  const denied = error?.reason === "PERMISSION_DENIED" && "Permission denied";
  switch (state) {
    case "checking":
      return box("", "Running a dry run…");
    case "ready":
      return box(
        "",
        "Dry run: would be accepted",
        h("p", {}, effect),
        alsoEnds.length > 0 && h("p", { class: "warning" }, "It also ends ", h("bdi", {}, alsoEnds.join(" and ")), "."),
        h("p", { class: "muted" }, `Checked at entry ${checkedAt}.`),
      );
    case "blocked":
      return box("edge-critical", denied || (error?.final ? "Dry run: would be rejected" : "Dry run failed"), failure(error));
    case "sending":
      return box("edge-warning", "Sending…");
    case "rejected":
      return box("edge-critical", denied || "Rejected", failure(error));
    case "interrupted": {
      const advice = h("p", {}, "Retrying is safe: it uses the same request id.");
      return box("edge-warning", uncertain ? "Outcome unknown" : "Not applied", failure(error), advice);
    }
    case "applied": {
      const id = nonzero(result?.admission?.opId);
      const operator = id ? operatorOf(id) : undefined;
      const details = facts({
        "Log entry": entryLink(result?.header?.index ?? "0", result?.header?.index),
        Operator: id && [operatorLink(id), operator && [", ", operatorState(operator)]],
      });
      return box("edge-good", "Accepted", h("p", {}, effect), details);
    }
  }
}
