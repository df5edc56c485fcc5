// Incidents of Weir's own processes.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** @type {Record<string, import("./scenario.js").Scenario>} */
export const clusterIncidents = {
  async "agent killed"(deployment, responder) {
    const node = String((await deployment.dispatchers())[0]?.node);
    await deployment.stop(node);
    await responder.expectConcern({
      reason: "NODE_EXPIRED",
      summary: new RegExp(`${node} is down`),
      cause: /without a graceful shutdown/,
      next_step: /start it again/,
    });
    deployment.start(node);
  },

  async "leader killed"(deployment, responder) {
    const [leader, follower] = await deployment.roles();
    await responder.watch(follower);
    await deployment.stop(leader);
    const { command } = await responder.expectConcern({
      reason: "SERVER_UNREACHABLE",
      summary: new RegExp(`${leader} does not respond`),
      cause: /refused/,
      next_step: /Start the server again/,
    });
    assert.match(await deployment.shell(command), new RegExp(leader));
    deployment.start(leader);
  },

  async "quorum lost"(deployment, responder) {
    const [leader, follower, survivor] = await deployment.roles();
    await responder.watch(survivor);
    await Promise.all([deployment.stop(leader), deployment.stop(follower)]);
    const { next_step, command } = await responder.expectConcern({
      reason: "SERVER_FENCED",
      summary: /work has stopped/,
      cause: /1 of 3 servers/,
      next_step: /Start s\d and s\d/,
    });
    assert.match(await deployment.shell(command), new RegExp(survivor));
    for (const [server] of next_step.matchAll(/\bs\d\b/g)) deployment.start(server);
  },

  async "broken agent"(deployment, responder) {
    await deployment.stop("n2", "SIGTERM");
    deployment.start("n2", "wrong");
    const { command } = await responder.expectConcern({
      reason: "NODE_CANNOT_CONNECT",
      summary: /n2 cannot run changefeed app/,
      cause: /password authentication failed.*PGPASSWORD/i,
      next_step: /password/i,
    });
    await deployment.shell(command);
    await deployment.stop("n2", "SIGTERM");
    deployment.start("n2");
    await responder.expectHealthy();
    // An agent that is stopped has no concern either, so show that this one works.
    const dispatcher = (await deployment.dispatchers()).find(({ node }) => node !== "n2");
    await responder.expectInTime(() => deployment.shell(`weir operator move ${dispatcher?.id} --to n2 --wait`));
  },

  async "damaged server"(deployment, responder) {
    const [leader, follower] = await deployment.roles();
    await responder.watch(leader);
    await deployment.stop(follower);
    // The sink's URI is in the log entry that has created the changefeed.
    const file = join(deployment.dir, follower, "raft.db");
    const { uri } = deployment.sink;
    writeFileSync(file, readFileSync(file, "latin1").replaceAll(uri, uri.toUpperCase()), "latin1");
    deployment.start(follower);
    await responder.expectConcern({
      reason: "SERVER_DATA_REPAIRED",
      summary: new RegExp(`${follower} had damaged data`),
      cause: /disk or memory/,
      next_step: /restart the server/,
    });
    assert.match(deployment.log(follower), /raft\.db is damaged/);
    await deployment.stop(follower, "SIGTERM");
    deployment.start(follower);
  },
};
