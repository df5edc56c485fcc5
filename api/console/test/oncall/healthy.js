// Ordinary operation, which must raise no concern.

/** @import { Deployment } from "./deployment.js" */

import { setTimeout as sleep } from "node:timers/promises";
import { AGENTS } from "./deployment.js";
import { POLL_MS } from "./responder.js";

const DURATION_MS = 1000 * Number(process.env.HEALTHY_SECONDS || 600);
const PAUSE_MS = 2000;

/** The sequence leaves the schema as it was, so it can be repeated. */
const SCHEMA_CHANGES = [
  "ALTER TABLE orders ADD COLUMN note text",
  "CREATE TABLE coupons (id int PRIMARY KEY, code int); INSERT INTO coupons SELECT generate_series(1, 1000), 7",
  "ALTER TABLE orders RENAME COLUMN note TO remark",
  "ALTER TABLE coupons ALTER COLUMN code TYPE text USING 'c' || code",
  "ALTER TABLE orders DROP COLUMN remark",
  "TRUNCATE coupons",
  "DROP TABLE coupons",
];

/**
 * Moves one of the original dispatchers to the next agent, and reports whether it has moved. The scheduler moves them too, to
 * restore the balance, and may be first.
 * @param {Deployment} deployment
 * @param {number} round
 */
async function move(deployment, round) {
  const dispatcher = (await deployment.dispatchers()).toSorted((a, b) => Number(a.id) - Number(b.id))[round % 3];
  const target = AGENTS[(AGENTS.indexOf(String(dispatcher?.node)) + 1) % AGENTS.length];
  try {
    await deployment.shell(`weir operator move ${dispatcher?.id} --to ${target} --wait`);
    return true;
  } catch (error) {
    if (String(error).includes("OPERATOR_EXISTS")) return false;
    throw error;
  }
}

/** @type {import("./scenario.js").Scenario} */
export async function ordinaryLoad(deployment, responder) {
  let end = Date.now() + DURATION_MS;
  const counts = { polls: 0, moves: 0, schemaChanges: 0 };
  const poll = async () => {
    for (; Date.now() < end; counts.polls++) {
      await responder.assertNoConcern();
      await sleep(POLL_MS);
    }
  };
  const work = async () => {
    for (; Date.now() < end; counts.schemaChanges++) {
      if (await move(deployment, counts.schemaChanges)) counts.moves++;
      await sleep(PAUSE_MS);
      await deployment.source.sql(String(SCHEMA_CHANGES[counts.schemaChanges % SCHEMA_CHANGES.length]));
      await sleep(PAUSE_MS);
    }
  };
  try {
    await Promise.all([poll(), work()]);
  } finally {
    end = 0;
    console.log(counts);
  }
}
