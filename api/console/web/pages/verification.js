// A changefeed's last verification, and the one that this tab runs.

/** @import * as api from "#api" */
/** @import { Run } from "../actions/verification.js" */

import { scheduleVerification, verifications, verify } from "../actions/verification.js";
import { h } from "../lib/dom.js";
import { count, duration, nonzero, plural, qualified, word } from "../lib/format.js";
import { invalidate } from "../lib/frame.js";
import { moment } from "../lib/time.js";
import { advice, badge, bar, button, caption, facts, loaded, note, section } from "../ui/widgets.js";

const SHOWN = 20;

/** @param {api.TableVerification} result */
function finding({ table, missing, extra, changed, undecided, repairedRows, copiedAgain, detail, differences }) {
  const amounts = Object.entries({ missing, extra, changed, undecided, repaired: repairedRows }).filter(([, n]) => nonzero(n));
  return h(
    "li",
    {},
    h("h3", {}, qualified(table)),
    h(
      "p",
      {},
      [...amounts.map(([kind, n]) => `${plural(n, "row")} ${kind}`), ...(copiedAgain ? ["copied again"] : [])].join(", "),
    ),
    detail && advice(detail),
    differences.slice(0, 3).map(({ kind, key }) => caption(h("code", {}, key), ` ${word(kind)}`)),
  );
}

/**
 * @param {Run} run
 * @param {api.VerifyChangefeedResponse} response
 */
function progress(run, { done, rows, total, equal, different, notCompared, tables }) {
  if (run.cancel || (!done && !run.running)) return note("The verification was stopped.");
  const finished = equal + different + notCompared;
  if (!done)
    return note(
      bar(finished / total, "busy"),
      `${count(finished)} of ${plural(total, "table")}, ${plural(rows, "row")} compared`,
    );
  const notable = tables.filter(
    (table) => table.verdict !== "TABLE_VERDICT_EQUAL" || nonzero(table.repairedRows) || table.copiedAgain,
  );
  return [
    note(
      badge(equal === total ? "good" : "critical", `${count(equal)} of ${plural(total, "table")} equal`),
      ` ${plural(rows, "row")} compared`,
    ),
    h("ul", { class: "cards" }, notable.slice(0, SHOWN).map(finding)),
    notable.length > SHOWN && note("More tables are not shown. weir changefeed verify lists them."),
  ];
}

/** @param {string} name */
export function ownVerification(name) {
  const run = verifications.get(name);
  if (!run) return undefined;
  const stop = () => {
    run.cancel = true;
  };
  const dismiss = () => {
    verifications.delete(name);
    invalidate();
  };
  const control = run.running ? button("Stop", stop) : button("Dismiss", dismiss);
  return section(
    "Your verification",
    loaded(run, (response) => progress(run, response)),
    [`started ${moment(run.startedAt)}`, control],
  );
}

/** @param {api.Changefeed} changefeed */
function verdict({ health, verification }) {
  if (!health) return badge("muted", "unknown");
  if (health.differingCount > 0) return badge("critical", `differences in ${plural(health.differingCount, "table")}`);
  if (verification?.notCompared) return badge("warning", `${plural(verification.notCompared, "table")} not compared`);
  return nonzero(verification?.finishedUnixMs) ? badge("good", "no known differences") : badge("muted", "not verified");
}

/** @param {api.Changefeed} changefeed */
export function lastVerification(changefeed) {
  const { name, health, verification } = changefeed;
  const [finished, every] = [verification?.finishedUnixMs, verification?.everyMs].map(nonzero);
  return section(
    "Verification",
    facts({
      Result: verdict(changefeed),
      "Last full run": finished ? moment(finished) : "never",
      Schedule: every ? `every ${duration(every)}` : "none",
    }),
    [
      verify(changefeed, name, false),
      Boolean(health?.differingCount) && verify(changefeed, name, true),
      scheduleVerification(changefeed),
    ],
  );
}
