// Operates the shards of a cluster that begins empty, and never has a changefeed.

/** @import { Browser, Locator, Page } from "playwright-core" */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { audit } from "./audit.js";
import { call, eventually, executablePath, launch, TIMEOUT_MS } from "./browser.js";
import { DevCluster, freeAddresses, Sandbox } from "./cluster.js";

const skip = !executablePath && !process.env.CI && "needs chromium on PATH (package chromium)";
const REPLICATION_WORDS = /\b(dispatcher|span|changefeed)s?\b/i;
const COMMON_PAGES = ["", "groups", "events", "map", "map?view=list", "cluster", "log", "search?q=1"];

describe("the shards in the console", { skip }, () => {
  const cluster = new DevCluster();
  /** @type {Browser} */
  let browser;
  /** @type {Page} */
  let page;
  /** @type {Sandbox[]} */
  const processes = [];
  /** @type {string[]} */
  const scriptErrors = [];

  /** @param {Sandbox} sandbox */
  function stoppedLater(sandbox) {
    processes.push(sandbox);
    return sandbox;
  }
  const region = (/** @type {string} */ name) => page.getByRole("region", { name, exact: true });
  const visit = (/** @type {string} */ path) => page.goto(`${cluster.url}/#/${path}`);
  const header = () => page.locator(".page-header");
  const dialog = () => page.getByRole("dialog");
  const shardCard = (/** @type {string} */ name) =>
    region("Parked on request")
      .getByRole("listitem")
      .filter({ has: page.getByRole("link", { name, exact: true }) });

  /**
   * Opens an action's dialog, and waits for its dry run.
   * @param {Locator} within
   * @param {string} verb
   */
  async function prepare(within, verb) {
    await within.getByRole("button", { name: `${verb}…`, exact: true }).click();
    await dialog().getByText("Dry run: would be accepted").waitFor();
  }

  /**
   * Confirms the open dialog, closes it, and returns its last text.
   * @param {string} verb
   */
  async function confirm(verb) {
    await dialog().getByRole("button", { name: verb, exact: true }).click();
    await dialog()
      .getByRole("heading", { name: /^(Accepted|Rejected|Permission denied)$/ })
      .waitFor();
    const text = await dialog().innerText();
    await page.keyboard.press("Escape");
    await dialog().waitFor({ state: "detached" });
    return text;
  }

  /** @param {string} group */
  async function parked(group) {
    const { shards } = await call(cluster.url, "Groups/ListShards", { group });
    return shards.filter((shard) => shard.parked).map(({ name }) => name);
  }

  /** @param {string} group */
  const allWorking = (group) =>
    eventually(async () => {
      const { shards } = await call(cluster.url, "Groups/ListShards", { group, notRunning: true });
      assert.deepEqual(shards, []);
    });

  /**
   * Checks the words of pages once they have loaded, including the menus and the labels for screen readers.
   * @param {string[]} paths
   */
  async function checkWords(paths) {
    for (const path of paths) {
      await visit(path);
      await page.reload();
      await page.locator("main h1").waitFor({ state: "attached" });
      await eventually(async () => assert.doesNotMatch(await page.locator("main").innerText(), /Loading…|Checking the cluster/));
      const withoutAddresses = (await page.locator("body").ariaSnapshot()).replace(/\/url: .*/g, "");
      assert.doesNotMatch(withoutAddresses, REPLICATION_WORDS, path);
    }
  }

  before(async () => {
    [browser] = await Promise.all([launch(), cluster.open(0)]);
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => scriptErrors.push(String(error.stack)));
  });

  after(async () => {
    await browser?.close();
    await Promise.allSettled(processes.map((sandbox) => sandbox.stop()));
    await cluster.stop();
  });

  it("says how to create a group in an empty cluster", async () => {
    await visit("");
    await region("Groups").getByText("weir group create NAME").waitFor();
    await audit(page, "shards-empty");
    await checkWords(COMMON_PAGES);
  });

  it("parks two shards, and resumes one of them", async () => {
    await cluster.cli("group", "create", "billing", "--shards", "8");
    stoppedLater(cluster.startWorker("billing", "a"));
    await allWorking("billing");
    for (const name of ["2", "6"]) {
      await visit(`shard?group=billing&name=${name}`);
      await page.getByRole("heading", { name: `Shard ${name}` }).waitFor();
      await prepare(header(), "Park");
      assert.match(await confirm("Park"), /Accepted/);
      await region("Parked").getByText("Parked on request by console").waitFor();
    }
    await region("Former owners").getByText("It was parked by console").waitFor();
    assert.deepEqual(await header().getByRole("button").allInnerTexts(), ["Resume…"]);

    await visit("group?name=billing");
    await shardCard("6").waitFor();
    await audit(page, "shards-parked");
    await prepare(shardCard("2"), "Resume");
    assert.match(await confirm("Resume"), /Resume shard 2.*Accepted/s);
    assert.deepEqual(await parked("billing"), ["6"]);
  });

  it("rejects the Resume of a shard that has been parked again since the dialog opened", async () => {
    await prepare(shardCard("6"), "Resume");
    await cluster.cli("group", "resume", "billing", "6");
    await cluster.cli("group", "park", "billing", "6");
    assert.match(await confirm("Resume"), /Rejected.*STATE_CHANGED/s);
    assert.deepEqual(await parked("billing"), ["6"]);
  });

  it("rejects the Resume of a group that has been paused again, and keeps parked shards parked", async () => {
    await cluster.cli("group", "pause", "billing");
    await region("Map").getByRole("link", { name: "Shard 0: paused" }).waitFor();
    await prepare(header(), "Resume");
    await cluster.cli("group", "resume", "billing");
    await cluster.cli("group", "pause", "billing");
    assert.match(await confirm("Resume"), /Rejected.*STATE_CHANGED/s);
    assert.equal((await call(cluster.url, "Groups/GetGroup", { name: "billing" })).group?.status, "GROUP_STATUS_PAUSED");

    await page.reload();
    await prepare(header(), "Resume");
    assert.match(await confirm("Resume"), /Accepted/);
    assert.deepEqual(await parked("billing"), ["6"]);
  });

  it("leads from a failover to its shards, and finds the dead worker", async () => {
    await cluster.cli("group", "create", "tenants", "--named");
    await cluster.cli("group", "add", "tenants", "acme");
    const owner = stoppedLater(cluster.startWorker("tenants", "first"));
    await allWorking("tenants");
    await owner.stop();
    stoppedLater(cluster.startWorker("tenants", "second"));
    // The shard still counts as working until the servers learn of the kill.
    await eventually(async () => {
      const { shards } = await call(cluster.url, "Groups/ListShards", { group: "tenants" });
      assert.equal(shards[0]?.node, "tenants/second");
    });
    await visit("search?q=first");
    await region("Results").getByRole("link", { name: "Events of worker tenants/first" }).click();
    const failover = region("Timeline").getByRole("listitem").filter({ hasText: "failed over" });
    await failover.getByRole("link", { name: "acme" }).click();
    await region("State").getByRole("link", { name: "tenants/second" }).waitFor();
    await visit("search?q=acme");
    await region("Results").getByRole("link", { name: "Shard tenants/acme" }).waitFor();
  });

  it("says that nothing matches only once it knows, and finds a shard that is added later", async () => {
    const answered = Promise.withResolvers();
    let fails = true;
    await page.route("**/weir.v1.Groups/ListShards", async (route) => {
      await answered.promise;
      await (fails ? route.abort() : route.continue());
    });
    await visit("search?q=latecomer");
    await region("Results").getByText("Searching…").waitFor();
    answered.resolve(undefined);
    await region("Results").getByText("The search is incomplete").waitFor();
    assert.doesNotMatch(await region("Results").innerText(), /Nothing matches/);
    fails = false;
    await region("Results").getByText("Nothing matches").waitFor();
    await page.unrouteAll({ behavior: "wait" });
    await cluster.cli("group", "add", "tenants", "latecomer");
    await region("Results").getByRole("link", { name: "Shard tenants/latecomer" }).waitFor();
  });

  it("shows a lag beyond its limit, and draws no limit of 0 while the lag is unknown", async () => {
    stoppedLater(cluster.startPythonWorker("lag_worker.py"));
    await eventually(() => call(cluster.url, "Groups/GetGroup", { name: "lagging" }));
    await visit("group?name=lagging&range=15m");
    const tile = page.locator(".tiles > div").filter({ hasText: /^Lag/ });
    await tile.locator(".critical", { hasText: "135 s" }).waitFor();
    await tile.getByText("limit 120 s").waitFor();
    const chart = page.getByRole("img", { name: /^Lag over time/ });
    await chart.waitFor();

    await visit("shard?group=lagging&name=1");
    await region("State").getByText("Load per second").waitFor();
    const { stdout } = await cluster.cli("group", "shards", "lagging", "--busiest");
    assert.match(stdout, /LOAD\/S +TOTAL LOAD.*\n1 .* [1-9]\d* +[1-9]\d* +SHARD_LAGGING/);

    await visit("map?changefeed=lagging&view=list");
    await page.getByRole("row", { name: /lagging 1 .* lagging/ }).waitFor();

    await visit("group?name=lagging&range=15m");
    await cluster.cli("group", "pause", "lagging");
    await tile.getByText("the group is paused").waitFor();
    assert.match(String(await chart.getAttribute("aria-label")), /^Lag over time, peak 2 min(, limit 2 min)?$/);
    await audit(page, "shards-lag-unknown");
  });

  it("speaks neither of changefeeds nor of dispatchers", async () => {
    await visit("node?name=billing/a");
    await prepare(header(), "Drain");
    assert.match(await confirm("Drain"), /No other worker can take over/);
    const { operators } = await call(cluster.url, "Operators/ListOperators", {
      changefeed: "billing",
      state: "OPERATOR_STATE_FINISHED",
    });
    await checkWords([
      ...COMMON_PAGES,
      "group?name=billing",
      "shard?group=billing&name=0",
      "shard?group=billing&name=6",
      "node?name=billing/a",
      `operator?id=${operators[0]?.idText}`,
    ]);
  });

  it("lets a reader look at a parked shard, but not resume it", async () => {
    const sandbox = stoppedLater(new Sandbox());
    /** @param {string} file */
    const tls = (file) => ["--tls-ca", "tls/ca.crt", "--tls-cert", `tls/${file}.crt`, "--tls-key", `tls/${file}.key`];
    await sandbox.run("tls", "ca");
    await sandbox.run("tls", "issue", "server", "s1", "--host", "127.0.0.1");
    await sandbox.run("tls", "issue", "operator", "ann");
    await sandbox.run("tls", "issue", "reader", "bob");
    const [raft, grpc = "", http] = await freeAddresses();
    sandbox.start(
      "server",
      "--id",
      "s1",
      "--data",
      "s1",
      "--peer",
      `s1=${raft}=${grpc}`,
      "--http",
      `${http}`,
      ...tls("s1.server"),
    );
    /** @param {string[]} args */
    const asAnn = (...args) => sandbox.run(...args, "--servers", grpc, "--timeout", "60s", ...tls("ann.operator"));
    await asAnn("group", "create", "mail", "--shards", "2");
    await asAnn("group", "park", "mail", "1");

    const file = join(sandbox.dir, "tls", "bob.reader");
    const clientCertificates = [{ origin: `https://${http}`, certPath: `${file}.crt`, keyPath: `${file}.key` }];
    await page.close();
    page = await browser.newPage({ clientCertificates, ignoreHTTPSErrors: true });
    page.setDefaultTimeout(TIMEOUT_MS);
    await page.goto(`https://${http}/#/shard?group=mail&name=1`);
    await region("Parked").getByText("Parked on request by ann.operator.weir").waitFor();
    await prepare(header(), "Resume");
    assert.match(await confirm("Resume"), /Permission denied.*Actions need an administrator's certificate/s);
    assert.match((await asAnn("group", "get", "mail")).stdout, /1 parked/);
  });

  it("raised no script error", () => assert.deepEqual(scriptErrors, []));
});
