// Pause, resume, configure and remove a changefeed, recopy a table, and decide a barrier.

/** @import * as api from "#api" */

import { h } from "../lib/dom.js";
import { duration, position, qualified } from "../lib/format.js";
import { href } from "../lib/route.js";
import { parseDuration } from "../lib/time.js";
import { actionButton, choice, group, textField } from "./dialog.js";
import { AGENT_TIMEOUT_SECONDS, mutation } from "./request.js";

/** @param {api.Changefeed} changefeed */
export function pauseOrResume(changefeed) {
  const { name, status, statusBy, health } = changefeed;
  if (status === "CHANGEFEED_STATUS_RUNNING") {
    const effect = "Every dispatcher stops at its checkpoint. A PostgreSQL source retains WAL until the changefeed is resumed.";
    const plan = () => ({ effect, mutation: mutation("pauseChangefeed", { name }) });
    return actionButton({ subject: changefeed, verb: "Pause", title: `Pause changefeed ${name}`, plan });
  }
  if (status !== "CHANGEFEED_STATUS_PAUSED" && status !== "CHANGEFEED_STATUS_FAILED") return undefined;
  const context = status === "CHANGEFEED_STATUS_PAUSED" && statusBy && `Paused by ${statusBy}`;
  return health?.concerns.some(needsRecopy) ? resumeWithRecopy(changefeed, name) : resume(changefeed, name, context);
}

/** @param {api.Concern} concern After such a problem, as after the loss of the slot, a plain resume would only fail again. */
export const needsRecopy = ({ command }) => /\bweir changefeed resume .+ --recopy$/s.test(command);

/**
 * @param {object} subject
 * @param {string} name
 */
export function resumeWithRecopy(subject, name) {
  const plan = () => ({
    effect: "The changefeed gets a new replication slot, and copies all its tables again.",
    mutation: mutation("resumeChangefeed", { name, recopy: true }, AGENT_TIMEOUT_SECONDS),
  });
  return actionButton({ subject, verb: "Recopy and resume", title: `Recopy changefeed ${name}`, plan });
}

/** @param {api.Changefeed} changefeed */
export function setLagThreshold(changefeed) {
  const { name, lagThresholdMs } = changefeed;
  return actionButton({
    subject: changefeed,
    verb: "Set lag threshold",
    title: `Set the lag threshold of ${name}`,
    context: `It is ${duration(lagThresholdMs)} now.`,
    fields: () => textField("threshold", "New threshold"),
    plan: ({ threshold = "" }) => {
      const ms = parseDuration(threshold);
      if (!ms) return "Enter a duration, such as 30s, 5m or 2h.";
      return {
        effect: `The changefeed is degraded while its lag is above ${threshold}.`,
        mutation: mutation("setLagThreshold", { name, lagThresholdMs: String(ms) }),
      };
    },
  });
}

/** @param {api.Changefeed} changefeed */
export function removeChangefeed(changefeed) {
  const { name } = changefeed;
  const effect = "Replication ends, and any replication slot is dropped. The sink keeps its tables. This cannot be undone.";
  return actionButton(
    {
      subject: changefeed,
      verb: "Remove",
      title: `Remove changefeed ${name}`,
      fields: () => textField("typed", "Name of the changefeed"),
      plan: ({ typed }) =>
        typed === name ? { effect, mutation: mutation("removeChangefeed", { name }) } : "Type the name to confirm.",
      next: href("changefeeds"),
    },
    { class: "critical" },
  );
}

/**
 * @param {object} subject
 * @param {string} name
 * @param {string | false} [context]
 */
export function resume(subject, name, context) {
  const plan = () => ({
    effect: "Every dispatcher restarts from its checkpoint.",
    mutation: mutation("resumeChangefeed", { name }),
  });
  return actionButton({ subject, verb: "Resume", title: `Resume changefeed ${name}`, context, plan });
}

/**
 * @param {object} subject
 * @param {string} changefeed
 * @param {api.TableRef} table
 */
export function recopy(subject, changefeed, { schema, name }) {
  const label = qualified({ schema, name });
  return actionButton(
    {
      subject,
      verb: "Recopy",
      title: `Recopy table ${label} of changefeed ${changefeed}`,
      fields: () =>
        group("Rows at the sink", [
          choice({ name: "rows", value: "replace" }, "Replace", "delete them first"),
          choice({ name: "rows", value: "merge" }, "Merge", "keep those that the source lacks"),
        ]),
      plan: ({ rows }) => {
        if (!rows) return "Choose what happens to the rows at the sink.";
        const replace = rows === "replace";
        const existingRows = replace ? "EXISTING_ROWS_REPLACE" : "EXISTING_ROWS_MERGE";
        return {
          effect: replace
            ? `The sink's ${label} keeps its old rows until the new copy replaces them.`
            : `The source's rows overwrite those in the sink's ${label}.`,
          mutation: mutation("copyTables", { changefeed, tables: [{ schema, name }], existingRows }),
        };
      },
    },
    { "aria-label": `Recopy ${label}…` },
  );
}

/** @type {{ decision: api.BarrierDecision, label: string, when: string, effect: string }[]} */
const DECISIONS = [
  {
    decision: "BARRIER_DECISION_WRITTEN",
    label: "Written",
    when: "the sink has the change",
    effect: "The barrier counts as written, and its dispatchers continue.",
  },
  {
    decision: "BARRIER_DECISION_WRITE_AGAIN",
    label: "Write again",
    when: "the sink lacks the change",
    effect: "A dispatcher gets a new write permission and repeats the write.",
  },
  {
    decision: "BARRIER_DECISION_SKIP",
    label: "Skip",
    when: "the sync point is not needed",
    effect: "The dispatchers continue without writing the sync point.",
  },
];

/** @param {api.Barrier} barrier */
export function decide(barrier) {
  const { changefeed, run, at, permission, spec } = barrier;
  const allowed = DECISIONS.filter(({ decision }) => decision !== "BARRIER_DECISION_SKIP" || at?.stage !== "STAGE_DDL");
  return actionButton({
    subject: barrier,
    verb: "Decide",
    title: `Decide barrier ${position(at)}`,
    context: `Changefeed ${changefeed}, write permission ${permission}`,
    fields: () => [
      spec?.statement && h("pre", {}, spec.statement),
      group(
        "Decision",
        allowed.map(({ decision, label, when }) => choice({ name: "decision", value: decision }, label, when)),
      ),
    ],
    plan: (values) => {
      const chosen = allowed.find(({ decision }) => decision === values.decision);
      if (!chosen) return "Inspect the sink, then choose a decision.";
      const { decision, effect } = chosen;
      return { effect, mutation: mutation("decideBarrier", { changefeed, run, at, permission, decision }) };
    },
  });
}
