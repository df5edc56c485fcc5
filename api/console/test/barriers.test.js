// Barriers, stale dialogs and dates, on three servers with TLS. The last test reads the demo's barrier.

/** @import { Browser, Locator, Page } from "playwright-core" */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { audit } from "./audit.js";
import { eventually, executablePath, launch, TIMEOUT_MS } from "./browser.js";
import { Sandbox, SecureCluster } from "./cluster.js";

const skip = !executablePath && !process.env.CI && "needs chromium on PATH (package chromium)";

describe("barriers, stale dialogs and dates in the console", { skip }, () => {
  const cluster = new SecureCluster();
  /** @type {Browser} */
  let browser;
  /** @type {Page} */
  let page;
  let origin = "";
  /** @type {Sandbox[]} */
  const processes = [];
  /** @type {string[]} */
  const scriptErrors = [];

  const region = (/** @type {string} */ name) => page.getByRole("region", { name, exact: true });
  const visit = (/** @type {string} */ path) => page.goto(`${origin}/#/${path}`);
  const header = () => page.locator(".page-header");
  const dialog = () => page.getByRole("dialog");
  const json = async (/** @type {string[]} */ ...args) => JSON.parse((await cluster.cli(...args, "-o", "json")).stdout);
  /** @type {(shard: number, barrier: string) => void} */
  const arrive = (shard, barrier) => writeFileSync(join(cluster.dir, `${shard} ${barrier}`), "");
  const reports = async () =>
    (await region("Reports").locator("tbody tr").allInnerTexts()).map((row) => row.replace(/\s+/g, " "));

  /** @param {Parameters<Browser["newPage"]>[0]} options */
  async function newPage(options) {
    await page?.close();
    page = await browser.newPage(options);
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => scriptErrors.push(String(error.stack)));
  }

  /**
   * Opens the console of a server that does not lead, and returns the one that does.
   * @param {string} user
   */
  async function logIn(user) {
    const { leader } = await json("cluster", "status");
    const { cert, key } = cluster.files(user);
    origin = `https://${cluster.servers.find(({ id }) => id !== leader)?.http}`;
    await newPage({ clientCertificates: [{ origin, certPath: cert, keyPath: key }], ignoreHTTPSErrors: true });
    return cluster.servers.find(({ id }) => id === leader) ?? assert.fail(leader);
  }

  /**
   * @param {Locator} within
   * @param {string} verb
   */
  const openDialog = (within, verb) => within.getByRole("button", { name: `${verb}…`, exact: true }).click();
  const passesDryRun = () => dialog().getByText("Dry run: would be accepted").waitFor();

  /** @param {string} verb */
  async function confirm(verb) {
    await passesDryRun();
    await dialog().getByRole("button", { name: verb, exact: true }).click();
    await dialog()
      .getByRole("heading", { name: /^(Accepted|Rejected|Permission denied)$/ })
      .waitFor();
    return dialog().innerText();
  }

  async function closeDialog() {
    await page.keyboard.press("Escape");
    await dialog().waitFor({ state: "detached" });
  }

  /** @returns {Promise<{ name: string, node: string, token: string, since: string }[]>} */
  const workingShards = () =>
    eventually(async () => {
      const { shards } = await json("group", "shards", "ledger");
      assert.deepEqual(
        shards.map((/** @type {{ working: boolean }} */ { working }) => working),
        [true, true],
      );
      return shards;
    });

  /** Moves shard 0 to the other worker, and returns both names. */
  async function moveShard() {
    const from = (await workingShards())[0]?.node;
    const to = from === "ledger/a" ? "ledger/b" : "ledger/a";
    await cluster.cli("group", "move", "ledger", "0", "--to", to, "--wait");
    return [from, to];
  }

  before(async () => {
    [browser] = await Promise.all([launch(), cluster.open()]);
    await cluster.run("tls", "issue", "worker", "ledger");
    await cluster.cli("policy", "set", "balance_off=true");
    processes.push(...["a", "b"].map((name) => cluster.startPythonWorker("barrier_worker.py", "ledger", name, cluster.dir)));
    await eventually(async () => assert.equal((await json("group", "get", "ledger")).workers, 2));
  });

  after(async () => {
    await browser?.close();
    await Promise.allSettled(processes.map((sandbox) => sandbox.stop()));
    await cluster.stop();
  });

  it("shows a reader which arrivals have counted, while the leader changes", async () => {
    const leader = await logIn("bob.reader");
    await workingShards();
    arrive(0, "monthly");
    await visit("group?name=ledger");
    await region("Barrier").getByRole("link", { name: "monthly" }).click();
    await region("Waiting for").getByRole("link", { name: "1", exact: true }).waitFor();
    await region("Reports").getByRole("cell", { name: "counted" }).waitFor();
    const [from, to] = await moveShard();
    await eventually(async () =>
      assert.match((await reports()).join(), new RegExp(`^0 .*${from} .*dropped.*,0 .*${to} .*counted$`)),
    );
    await openDialog(header(), "Cancel barrier");
    assert.match(await confirm("Cancel barrier"), /Permission denied/);
    await closeDialog();

    await leader.sandbox.killProcess();
    arrive(1, "monthly");
    await header().getByText("The action succeeded.").waitFor();
    cluster.startServer(leader);
    const { record, last_actor: actor } = await json("group", "barriers", "ledger", "monthly");
    const rows = await reports();
    assert.equal(rows.length, 3);
    for (const [i, { node, token, dropped_at: droppedAt }] of record.reports.entries())
      assert.match(rows[i] ?? "", new RegExp(`${node} ${token} .*${droppedAt ? `dropped.*${droppedAt}` : "counted"}$`));
    assert.match(await region("State").innerText(), new RegExp(`Shard ${actor.shard} on.*${actor.node}.*${actor.token}`, "s"));
    await audit(page, "barrier-of-group");
  });

  it("labels the cells of a table on a phone", async () => {
    await page.setViewportSize({ width: 360, height: 800 });
    const cells = region("Reports").locator("tbody tr").first().locator("td");
    const labels = await cells.evaluateAll((all) => all.map((cell) => getComputedStyle(cell, "::before").content));
    assert.match(labels.join(), /Worker.*Token.*Reported/);
    assert.doesNotMatch(labels.join(), /false/);
  });

  it("names the barrier that a pause would end, and cancels one that hangs", async () => {
    await logIn("ann.operator");
    await cluster.cli("group", "barrier", "ledger", "stuck", "--no-wait");
    await visit("");
    await region("In progress").getByRole("link", { name: "ledger" }).click();
    await region("Barrier").waitFor();
    await openDialog(header(), "Pause");
    await dialog().getByText("It also ends the open barrier stuck.").waitFor();
    await closeDialog();
    await openDialog(region("Barrier"), "Cancel barrier");
    assert.match(await confirm("Cancel barrier"), /Accepted/);
    await closeDialog();
    await region("Past barriers").getByRole("link", { name: "stuck" }).click();
    await header().getByText("It was canceled by ann.operator.weir.").waitFor();
  });

  it("leads to a past barrier from the events and the search", async () => {
    await visit("events?kind=barrier");
    const event = region("Timeline").getByRole("listitem").filter({ hasText: "Barrier stuck of group ledger did not complete" });
    await event.getByRole("link", { name: "Reports and outcome" }).click();
    await page.getByRole("heading", { name: "Barrier stuck" }).waitFor();
    await visit("search?q=MONTH");
    await region("Results").getByRole("link", { name: "Barrier monthly of group ledger" }).click();
    await header().getByText("The action succeeded.").waitFor();
    await visit("search?q=s2");
    await region("Results").getByRole("link", { name: "Server s2" }).waitFor();
  });

  it("rejects a stale Clear drain, and then offers it for the later drain", async () => {
    await cluster.cli("group", "drain", "ledger", "b");
    await visit("node?name=ledger/b");
    await openDialog(header(), "Clear drain");
    await passesDryRun();
    await cluster.cli("group", "drain", "ledger", "b", "--cancel");
    await cluster.cli("group", "drain", "ledger", "b");
    assert.match(await confirm("Clear drain"), /Rejected.*STATE_CHANGED/s);
    assert.ok((await json("node", "get", "ledger/b")).drain);
    await eventually(async () => {
      await dialog().getByRole("button", { name: "Check again" }).click({ timeout: 1000 });
      await dialog().getByText("Dry run: would be accepted").waitFor({ timeout: 5000 });
    });
    assert.match(await confirm("Clear drain"), /Accepted/);
    await closeDialog();
  });

  it("rejects a stale Move of a shard that has left and returned", async () => {
    await workingShards();
    await visit("shard?group=ledger&name=0");
    await openDialog(header(), "Move");
    await dialog().getByRole("radio").check();
    await passesDryRun();
    await moveShard();
    await moveShard();
    assert.match(await confirm("Move"), /Rejected.*STATE_CHANGED/s);
    await closeDialog();
  });

  it("rejects the stale Resume of a changefeed", async () => {
    // The command line would have an agent check the source.
    /** @type {(method: string, body: object) => Promise<void>} */
    const send = async (method, body) => {
      const data = { header: { requestId: crypto.randomUUID() }, name: "shop", ...body };
      const response = await page.request.post(`${origin}/weir.v1.Changefeeds/${method}`, { data });
      assert.ok(response.ok(), await response.text());
    };
    await send("CreateChangefeed", { source: "wal2json:/log", sink: "sqlite:/db", sinkFenced: true, tables: [{ name: "t" }] });
    await cluster.cli("changefeed", "pause", "shop");
    await visit("changefeed?name=shop");
    await openDialog(header(), "Resume");
    await passesDryRun();
    await send("ResumeChangefeed", {});
    await cluster.cli("changefeed", "pause", "shop");
    assert.match(await confirm("Resume"), /Rejected.*STATE_CHANGED/s);
    assert.equal((await json("changefeed", "get", "shop")).status, "paused");
    await closeDialog();
  });

  it("keeps its dates through an outage, and advises no restore while the servers start", async () => {
    await cluster.cli("group", "park", "ledger", "1");
    await visit("shard?group=ledger&name=1");
    await region("Parked").waitFor();
    await region("State").getByText("none", { exact: true }).waitFor();
    await eventually(async () => assert.doesNotMatch(await region("State").innerText(), /operator/));
    const dates = async () => ({
      shard: /Since\s+(\S+)/.exec(await region("State").innerText())?.[1] ?? assert.fail("no date"),
      barriers: (await json("group", "barriers", "ledger")).barriers.map((/** @type {{ opened: string }} */ b) => b.opened),
    });
    const shown = await dates();
    await Promise.all(cluster.servers.map(({ sandbox }) => sandbox.killProcess()));
    await sleep(4000);
    const responses = new Set();
    page.on("response", async (response) => response.ok() || responses.add(await response.text().catch(() => "")));
    for (const server of cluster.servers) cluster.startServer(server);
    await cluster.cli("group", "get", "ledger");
    await eventually(() => page.reload()); // the page's server may be the last to start
    await region("State").getByText("Since").waitFor();
    assert.deepEqual(await dates(), shown);
    assert.doesNotMatch([...responses].join(), /server restore|FEATURE_LEVEL_TOO_LOW/);
  });

  it("shows the dropped report of the demo's schema change, and its replacement", async () => {
    await Promise.allSettled([...processes, ...cluster.servers.map(({ sandbox }) => sandbox)].map((each) => each.killProcess()));
    const demo = new Sandbox();
    processes.push(demo);
    demo.start("dev", "--demo", "shop", "--dir", demo.dir, "--port", "0", "--pace", "10s");
    const printed = /the report of (\w+) replaced that of (\w+): (\S+)/;
    const [, successor, former, address = ""] = await eventually(() => printed.exec(demo.output) ?? assert.fail(demo.output));
    await newPage({});
    await page.goto(address);
    await region("Reports").getByRole("cell", { name: "dropped" }).waitFor();
    const [dropped, replacement, other] = await reports();
    assert.match(`${dropped}`, new RegExp(`\\(trigger\\) .*${former} .*dropped`));
    assert.match(`${replacement}`, new RegExp(`\\(trigger\\) .*${successor} .*counted`));
    assert.match(`${other}`, /public.order_items .*counted/);
    assert.match(await region("State").innerText(), new RegExp(`rename.*Writer.*${successor}`, "s"));
    await audit(page, "barrier-of-changefeed");
  });

  it("raised no script error", () => assert.deepEqual(scriptErrors, []));
});
