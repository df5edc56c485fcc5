/** @import * as api from "#api" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { cancelOperator } from "../actions/dispatchers.js";
import { query } from "../data/cluster.js";
import { duration, keys, nonzero, parseToken, waiting } from "../lib/format.js";
import { concernsAbout } from "../ui/concerns.js";
import { entryList, explanation } from "../ui/history.js";
import { commas, dispatcherLink, entryLink, operatorLink, ownerLink, workLink } from "../ui/links.js";
import { operatorState, operatorTitle } from "../ui/status.js";
import { columns, facts, loaded, pageHeader, section } from "../ui/widgets.js";

/** @param {api.GetOperatorResponse} response */
function state({ operator, header }) {
  if (!operator) return undefined;
  const ended = nonzero(operator.ended);
  const now = Number(ended ? operator.endedMs : header?.logTimeMs);
  const left = Number(operator.deadlineMs) - now;
  return facts({
    State: operatorState(operator),
    "Waits for": operator.waitsFor,
    Result: [operator.reason, operator.detail].filter(Boolean).join(": "),
    "Requested by": operator.by,
    Admitted: entryLink(operator.since),
    Ended: entryLink(operator.ended),
    Duration: duration(now - Number(operator.sinceMs)),
    Deadline:
      !ended && (nonzero(operator.stuckAt) ? ["missed at ", entryLink(operator.stuckAt)] : left > 0 && `in ${duration(left)}`),
    From: operator.from && ownerLink(operator.from),
    To: operator.to && ownerLink(operator.to),
    "New spans": !operator.shard && operator.spans.map(keys).join(", "),
    Created:
      operator.made.length > 0 &&
      commas(operator.made.map((id) => dispatcherLink(id, operator.shard ? `id ${id}` : `dispatcher ${id}`))),
    "Replaced by": nonzero(operator.replacedBy) && operatorLink(operator.replacedBy),
  });
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function operatorPage({ id = "" }) {
  const opId = parseToken(id);
  const result = query("Operators/GetOperator", { opId });
  const operator = result.data?.operator;
  const title = `Operator ${id}`;
  const header = pageHeader({
    context: operator && [workLink(operator), operator.table && ` / ${operator.table}`],
    title,
    summary: operator && [operatorTitle(operator), ": ", operatorState(operator), ". ", waiting(operator.waitsFor)],
    actions: operator && !nonzero(operator.ended) && cancelOperator(operator),
  });
  return {
    title,
    body: [
      header,
      columns(
        [
          concernsAbout((concern) => concern.operator === opId),
          section("Explanation", explanation(query("Explain/ExplainOperator", { opId }))),
        ],
        section("State", loaded(result, state)),
        operator && section("History", entryList({ filter: { operator: opId }, from: Number(operator.since), limit: 20 })),
      ),
    ],
  };
}
