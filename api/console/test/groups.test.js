// Diagnoses a group's incidents as its owner would, who knows nothing of replication.

/** @import { Browser, Page } from "playwright-core" */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { audit } from "./audit.js";
import { call, eventually, executablePath, launch, TIMEOUT_MS } from "./browser.js";
import { DevCluster } from "./cluster.js";

const skip = !executablePath && !process.env.CI && "needs chromium on PATH (package chromium)";
const FOREIGN_WORDS = /\b(dispatcher|span|incarnation|changefeed|epoch)s?\b/i;
const IDLE = ["--", "sleep", "600"];

describe("the console of a cluster with only groups", { skip }, () => {
  const cluster = new DevCluster();
  /** @type {Browser} */
  let browser;
  /** @type {Page} */
  let page;
  /** @type {{ stop: () => Promise<void> }[]} */
  const workers = [];
  /** @type {string[]} */
  const scriptErrors = [];

  /** @type {DevCluster["startWorker"]} */
  const startWorker = (...args) => {
    const worker = cluster.startWorker(...args);
    workers.push(worker);
    return worker;
  };
  const region = (/** @type {string} */ name) => page.getByRole("region", { name, exact: true });
  const visit = (/** @type {string} */ path) => page.goto(`${cluster.url}/#/${path}`);

  /** @param {string} name */
  async function check(name) {
    assert.doesNotMatch(await page.locator("main").innerText(), FOREIGN_WORDS);
    await audit(page, name);
    assert.deepEqual(scriptErrors, []);
  }

  before(async () => {
    [browser] = await Promise.all([launch(), cluster.open(0)]);
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => scriptErrors.push(String(error.stack)));
  });

  after(async () => {
    await browser?.close();
    await Promise.allSettled(workers.map((worker) => worker.stop()));
    await cluster.stop();
  });

  it("shows the error and the next attempt of a command that crashes", async () => {
    await cluster.cli("group", "create", "billing", "--shards", "24");
    const script =
      '[ "$WEIR_SHARD" != 5 ] && exec sleep 600; echo "reading invoices" >&2; echo "no such table: rates" >&2; exit 3';
    for (const name of ["a", "b", "c"]) startWorker("billing", name, ["--label", "zone=z1", "--", "sh", "-c", script]);
    await visit("");
    await region("Needs attention").getByText("exited with status 3").waitFor();
    await check("groups-overview");
    await region("Groups").getByRole("link", { name: "billing" }).click();
    await region("Shards with a problem").getByText("exited with status 3").waitFor();
    await region("Shards with a problem")
      .getByText(/Next attempt: \d\d:\d\d:\d\d/)
      .waitFor();
    await eventually(async () => {
      const colours = await region("Map")
        .getByRole("link", { name: /running on/ })
        .evaluateAll((all) => all.map((cell) => cell.style.background));
      assert.equal(new Set(colours).size, 3);
    });
    await check("groups-crash");
    await region("Map")
      .getByRole("link", { name: /^Shard 5:/ })
      .click();
    await region("Problem").getByText("status 3").waitFor();
    await region("Former owners").getByText("status 3").first().waitFor();
    await check("groups-crash-shard");
    await cluster.cli("group", "pause", "billing");
  });

  it("shows a wrong label beside the required one", async () => {
    await cluster.cli("group", "create", "eu", "--shards", "2", "--require", "region=eu");
    startWorker("eu", "a", ["--label", "region=EU", ...IDLE]);
    await visit("group?name=eu");
    await region("Workers").getByText("lacks region=eu").waitFor();
    await region("Needs attention").getByText("eu/a has region=EU").waitFor();
    await check("groups-label");
    await region("Workers").getByRole("link", { name: "eu/a" }).click();
    await page.getByText("The worker owns no shard.").waitFor();
    await check("groups-worker");
  });

  it("shows a dead owner, and then its successor", async () => {
    await cluster.cli("group", "create", "cron", "--shards", "1");
    // Without a lock, no other worker can prove the owner's exit, so the owner is silent for its lease like a lost machine.
    const owner = startWorker("cron", "first", IDLE, { WEIR_LOCK_DIR: "off" });
    await visit("shard?group=cron&name=0");
    await page.locator(".page-header").getByText("running").waitFor();
    startWorker("cron", "second");
    await owner.stop();
    await region("Problem").getByText("sends no heartbeats").waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), FOREIGN_WORDS);
    await region("Former owners").getByText("its lease expired").waitFor();
    await region("State").getByRole("link", { name: "cron/second" }).waitFor();
    await check("groups-dead-owner");
  });

  it("shows that an owner has exited, if another worker proves it", async () => {
    await cluster.cli("group", "create", "mail", "--shards", "1");
    const owner = startWorker("mail", "first");
    await visit("shard?group=mail&name=0");
    await region("State").getByRole("link", { name: "mail/first" }).waitFor();
    await page.locator(".page-header").getByText("running").waitFor();
    startWorker("mail", "second");
    await eventually(async () => {
      const { nodes } = await call(cluster.url, "Nodes/ListNodes", { group: "mail" });
      assert.equal(nodes.length, 2);
    });
    await owner.stop();
    await region("Former owners").getByText("its process exited").waitFor();
    await region("State").getByRole("link", { name: "mail/second" }).waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), FOREIGN_WORDS);
  });

  it("finds a live worker behind more ended ones than a page holds", async () => {
    await cluster.cli("group", "create", "churn", "--shards", "2000");
    await cluster.cli("group", "pause", "churn");
    await cluster.registerEndedWorkers("churn", 5200);
    startWorker("churn", "zz-live");
    const { nodes } = await call(cluster.url, "Nodes/ListNodes", { group: "churn", pageSize: 5000 });
    assert.ok(nodes.length === 5000 && nodes.every(({ name }) => name !== "churn/zz-live"));
    await visit("group?name=churn");
    await region("Workers").getByRole("link", { name: "churn/zz-live" }).waitFor();
    assert.equal(await region("Workers").getByRole("link").count(), 1);
    const poll = await page.waitForResponse(/Nodes\/ListNodes/);
    assert.ok((await poll.body()).length < 20_000);
    await check("groups-large");
  });
});
