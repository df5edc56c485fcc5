// Gives each scenario its own cluster, so that any of them can run alone.

import { launch } from "../browser.js";
import { AGENTS, Deployment, SERVERS } from "./deployment.js";
import { Responder } from "./responder.js";

/** @typedef {(deployment: Deployment, responder: Responder) => Promise<void>} Scenario */

/**
 * Runs a scenario on a healthy cluster under load. Afterwards the cluster must become healthy again, with an exact replica.
 * @param {import("node:test").TestContext} t
 * @param {Scenario} scenario
 */
export async function run(t, scenario) {
  console.log(`=== ${t.name}`);
  const browser = await launch();
  t.after(() => browser.close());
  const deployment = await Deployment.reserve();
  t.after(() => deployment.close());
  await deployment.open();
  const responder = new Responder(deployment, await browser.newPage());
  try {
    await responder.watch("s1");
    await scenario(deployment, responder);
    await responder.expectHealthy();
    await deployment.expectEqualRows();
  } catch (error) {
    for (const name of [...SERVERS, ...AGENTS])
      console.error(`--- end of the log of ${name}\n${deployment.log(name).slice(-2000)}`);
    throw error;
  }
}
