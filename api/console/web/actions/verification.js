// Verify and repair a changefeed, now or regularly.

/** @import * as api from "#api" */
/** @import { Result } from "../data/cache.js" */
/** @typedef {Result<api.VerifyChangefeedResponse> & { running: boolean, cancel: boolean, startedAt: number }} Run */

import { refreshAll } from "../data/cache.js";
import { asApiError, call } from "../data/client.js";
import { qualified } from "../lib/format.js";
import { invalidate, sleep } from "../lib/frame.js";
import { href, route } from "../lib/route.js";
import { parseDuration } from "../lib/time.js";
import { actionButton, textField } from "./dialog.js";
import { mutation } from "./request.js";

const POLL_MS = 1000;

/** @type {Map<string, Run>} The last verification that this tab has started, by changefeed. */
export const verifications = new Map();

/**
 * Repeats the request until the verification ends, on whichever page the user is: the leader cancels one that nobody polls.
 * @param {{ name: string, repair: boolean, tables: string[] }} request
 * @param {string} seenIndex
 */
async function follow(request, seenIndex) {
  const id = crypto.randomUUID();
  /** @type {Run} */
  const run = { running: true, cancel: false, startedAt: Date.now() };
  verifications.set(request.name, run);
  while (run.running) {
    const { cancel } = run;
    try {
      const first = run.data || cancel ? {} : { seenIndex };
      run.data = await call("Verifications/VerifyChangefeed", { ...request, ...first, id, cancel, waitMs: POLL_MS });
      run.error = undefined;
    } catch (error) {
      run.error = asApiError(error);
      await sleep(POLL_MS);
    }
    run.running = !cancel && !run.data?.done && !run.error?.final;
    invalidate();
  }
  refreshAll();
}

/**
 * @param {object} subject
 * @param {string} name
 * @param {boolean} repair
 * @param {api.TableRef} [table] By default, all tables.
 */
export function verify(subject, name, repair, table) {
  const verb = repair ? "Repair" : "Verify";
  const writes = repair
    ? "Rows that differ are overwritten or deleted at the sink, or their table is copied again."
    : "No row is changed.";
  const effect = `An agent compares every row at the source and the sink, which loads both. ${writes} Keep this tab open until it ends.`;
  const start = (/** @type {string} */ seenIndex) => {
    follow({ name, repair, tables: table ? [qualified(table)] : [] }, seenIndex);
    if (route().page !== "changefeed") location.hash = href("changefeed", { name });
  };
  const title = `${verb} ${table ? qualified(table) : "all tables"}`;
  return actionButton(
    { subject, verb, title, context: `Changefeed ${name}`, plan: () => ({ effect, start }) },
    { disabled: verifications.get(name)?.running },
  );
}

/** @param {api.Changefeed} changefeed */
export function scheduleVerification(changefeed) {
  const { name } = changefeed;
  return actionButton({
    subject: changefeed,
    verb: "Schedule",
    title: `Verify changefeed ${name} regularly`,
    fields: () => textField("every", "Pause between verifications"),
    plan: ({ every = "" }) => {
      const ms = every.trim() === "0" ? 0 : parseDuration(every);
      if (ms === undefined) return "Enter a duration such as 24h, or 0 to end the schedule.";
      return {
        effect: ms
          ? `All tables are verified every ${every}, at a quarter of full speed.`
          : "The schedule ends, and the differences found so far are forgotten.",
        mutation: mutation("scheduleVerification", { name, everyMs: String(ms) }),
      };
    },
  });
}
