// Incidents at the source and the sink.

/** @import { Deployment } from "./deployment.js" */

import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { call } from "../browser.js";
import { AGENTS } from "./deployment.js";
import { POLL_MS } from "./responder.js";

/** Longer than a dispatcher's retries, and than the time after which a barrier counts as stalled. */
const STEADY_MS = 20_000;

/**
 * Leaves a transaction open at the sink, and returns the concern that must name it.
 * @param {Deployment} deployment
 * @param {string} statement It locks the table orders, and prints nothing.
 */
async function holdLock(deployment, statement) {
  const client = deployment.openSession(deployment.sink, "report", `BEGIN; ${statement}; SELECT pg_backend_pid();`);
  const pid = Number(String(await once(client.stdout, "data")));
  return {
    reason: "SINK_BUSY",
    summary: /app is blocked at its sink/,
    cause: new RegExp(`Session ${pid} \\(user "dba", application "report", transaction open for \\w+\\) .* public.orders`),
    next_step: /End that transaction/,
  };
}

/**
 * Returns the statement that defines a function for a CHECK constraint, which sleeps 10 ms for some rows.
 * @param {string} condition About the column id.
 */
const slowWhen = (condition) => `CREATE OR REPLACE FUNCTION slow(id bigint) RETURNS bool LANGUAGE plpgsql
  AS $$ BEGIN IF ${condition} THEN PERFORM pg_sleep(0.01); END IF; RETURN true; END $$`;

/** @type {Record<string, import("./scenario.js").Scenario>} */
export const databaseIncidents = {
  async "sink down"(deployment, responder) {
    await deployment.sink.stop();
    const expected = {
      reason: "SINK_UNREACHABLE",
      summary: /app cannot reach its sink/,
      cause: /connection refused/,
      next_step: /database server is running/,
    };
    const { cause, command } = await responder.expectConcern(expected);
    assert.equal(cause.split(deployment.sink.address).length, 2, "the address appears once");
    await deployment.shell(command);
    await responder.expectSteady({ ...expected, cause: /is unreachable/ }, STEADY_MS);
    await deployment.sink.start();
  },

  async "sink table locked"(deployment, responder) {
    const expected = await holdLock(deployment, "LOCK TABLE orders");
    const { statement } = await responder.expectConcern(expected);
    await responder.expectSteady(expected, STEADY_MS);
    await deployment.sink.sql(statement);
  },

  async "stuck barrier"(deployment, responder) {
    const expected = await holdLock(deployment, "SELECT id FROM orders WHERE id < 0");
    await deployment.source.sql("ALTER TABLE orders ADD COLUMN note text");
    const { statement } = await responder.expectConcern(expected);
    await responder.expectSteady(expected, STEADY_MS);
    assert.ok(
      AGENTS.some((name) => deployment.log(name).includes(statement)),
      "an agent's log names the session",
    );
    await deployment.sink.sql(statement);
  },

  async "skipped table"(deployment, responder) {
    await deployment.sink.sql("ALTER TABLE orders DROP COLUMN total");
    const { statement, command } = await responder.expectConcern({
      reason: "SCHEMA_MISMATCH",
      summary: /public.orders of changefeed app/,
      cause: /no column total/,
      next_step: /statement below.*copies the table/,
    });
    await deployment.sink.sql(statement);
    await deployment.shell(command);
  },

  // A copy needs no action, so it must be shown with its progress, and must not be a concern.
  async "long copy"(deployment, responder) {
    const fill = (/** @type {string} */ range) => `INSERT INTO archive.events SELECT generate_series(${range})`;
    const create = "CREATE SCHEMA archive; CREATE TABLE archive.events (id bigint PRIMARY KEY)";
    await deployment.source.sql(create, fill("1, 300000"), "ANALYZE archive.events");
    await deployment.sink.sql(create, slowWhen("id % 100 = 0"), "ALTER TABLE archive.events ADD CHECK (public.slow(id))");
    await deployment.shell("weir table add app --table archive.events --timeout 60s");
    await responder.expectInTime(async () => {
      assert.match((await responder.page.locator("[data-copy]").allInnerTexts()).join(), /archive.events.*\d ?%/s);
      assert.match(await responder.status(), /archive.events.*\d ?%/);
    });
    // The copy reads a few pages ahead, but is still far from the end when the table doubles.
    await deployment.source.sql(fill("300001, 600000"));
    for (let rows = 0; rows <= 300_000; await sleep(POLL_MS)) {
      await responder.assertNoConcern();
      const { changefeed } = await call(deployment.url("s1"), "Changefeeds/GetChangefeed", { name: "app" });
      assert.equal(changefeed?.health?.state, "HEALTH_STATE_COPYING");
      const [copy] = changefeed.health.copies;
      rows = Number(copy?.rows);
      if (rows > 300_000) assert.ok(Math.abs(Number(copy?.total) - 600_000) < 90_000, JSON.stringify(copy));
    }
    await deployment.sink.sql(slowWhen("false"));
    await responder.expectHealthy();
    assert.equal(await deployment.sink.sql("SELECT count(*) FROM archive.events"), "600000");
  },

  async "WAL piling up"(deployment, responder) {
    await deployment.shell("weir changefeed pause app");
    await deployment.source.sql("ALTER SYSTEM SET max_wal_size = '64MB'", "SELECT pg_reload_conf()");
    const fillSegment = "INSERT INTO orders (total) VALUES (1); SELECT pg_switch_wal()";
    await deployment.source.sql(...Array(80).fill(fillSegment));
    const { command } = await responder.expectConcern({
      reason: "WAL_RETAINED",
      summary: /changefeed app/i,
      cause: /retains \d+ MiB of WAL/,
      next_step: /Resume the changefeed/,
    });
    await deployment.shell(command);
  },

  async "failed verification"(deployment, responder) {
    await deployment.sink.sql("INSERT INTO customers VALUES (4711, 0)");
    await assert.rejects(deployment.shell("weir changefeed verify app"));
    const { command } = await responder.expectConcern({
      reason: "REPLICA_DIFFERS",
      summary: /public.customers of changefeed app differs/,
      cause: /verification has found rows/,
      next_step: /add --repair/,
    });
    await assert.rejects(deployment.shell(command), { stdout: /4711/ });
    await deployment.shell(`${command} --repair`);
  },

  async "lag above the threshold"(deployment, responder) {
    await deployment.shell("weir changefeed update app --lag-threshold 5s");
    await deployment.sink.sql(
      slowWhen("id % 20 = 0"),
      "ALTER TABLE orders ADD CONSTRAINT slow CHECK (public.slow(id)) NOT VALID",
    );
    await deployment.source.sql(...Array(12).fill("INSERT INTO orders (total) SELECT 1 FROM generate_series(1, 12000)"));
    const committed = Date.now();
    const expected = {
      reason: "CHANGEFEED_LAGGING",
      summary: /app is \w+ behind/,
      cause: /public.orders.*sink/,
      next_step: /constraints/,
    };
    const { command } = await responder.expectConcern(expected);
    await responder.expectSteady(expected, STEADY_MS);
    const { lag_ms } = JSON.parse(await deployment.shell("weir changefeed get app -o json"));
    const actualMs = Date.now() - committed;
    assert.ok(Math.abs(lag_ms - actualMs) < 5000, `the lag is ${actualMs} ms, but is reported as ${lag_ms} ms`);
    assert.match(await deployment.shell(command), /public.orders.*lagging/);
    await deployment.sink.sql("ALTER TABLE orders DROP CONSTRAINT slow");
  },
};
