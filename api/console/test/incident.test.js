// Works through an incident on a real cluster. The steps share that cluster and run in order.

/** @import * as api from "#api" */
/** @import { Browser, Page } from "playwright-core" */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { clockTime, keys, tableOf } from "../web/lib/format.js";
import { href } from "../web/lib/route.js";
import { audit } from "./audit.js";
import { call, eventually, executablePath, launch, TIMEOUT_MS } from "./browser.js";
import { createChangefeed, MARKUP, unsupportedChange, writeSource } from "./changefeeds.js";
import { DevCluster, freeAddresses, Sandbox } from "./cluster.js";

const skip = !executablePath && !process.env.CI && "needs chromium on PATH (package chromium)";

describe("the console", { skip }, () => {
  /** @type {DevCluster} */
  let cluster;
  /** @type {Browser} */
  let browser;
  /** @type {Page} */
  let page;
  /** @type {string[]} */
  const scriptErrors = [];
  /** The state before the incident. */
  const earlier = { index: "", rows: [""], time: "" };

  before(async () => {
    cluster = new DevCluster();
    [browser] = await Promise.all([launch(), cluster.open()]);
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => scriptErrors.push(String(error.stack)));
    page.on("console", (message) => /Content.Security|Trusted/i.test(message.text()) && scriptErrors.push(message.text()));
    await createChangefeed(cluster, "shop", { orders: 12, customers: 6, [MARKUP]: 2 });
    await createChangefeed(cluster, "billing", { invoices: 2 }, [unsupportedChange]);
  });

  after(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  /** @type {(name: string, params?: Record<string, string>) => Promise<unknown>} */
  const visit = (name, params) => page.goto(`${cluster.url}/${href(name, params)}`);
  const button = (/** @type {string | RegExp} */ name) => page.getByRole("button", { name, exact: true });
  const region = (/** @type {string} */ name) => page.getByRole("region", { name, exact: true });
  const dialog = () => page.getByRole("dialog");
  const legend = (/** @type {string} */ text) => button(new RegExp(`^${text}`));

  /** Returns the list view's dispatcher, table, keys and owner, in its order. */
  const listed = () =>
    page
      .locator("tbody tr")
      .evaluateAll((rows) => rows.map(({ children }) => [0, 2, 3, 4].map((i) => children[i]?.textContent).join(" ")));

  /**
   * Returns what listed should, from a method that the map does not use.
   * @param {api.Dispatcher[]} dispatchers
   */
  function expected(dispatchers) {
    const start = (/** @type {api.Dispatcher} */ d) => Buffer.from(d.span?.start ?? "", "base64");
    const sorted = dispatchers.toSorted((a, b) => Number(a.tableId) - Number(b.tableId) || start(a).compare(start(b)));
    return sorted.map((d) => `${d.id} ${tableOf(d)} ${keys(d.span)} ${d.node}`);
  }

  const listMatchesCluster = () =>
    eventually(async () => assert.deepEqual(await listed(), expected(await cluster.settled("shop"))));

  /**
   * Counts the canvas's pixels in the colour of a node's legend entry.
   * @param {string} node
   */
  const pixelsOf = (node) =>
    legend(node)
      .locator(".chip")
      .evaluate((chip) => {
        const [r, g, b] = getComputedStyle(chip).backgroundColor.match(/\d+/g)?.map(Number) ?? [];
        const canvas = document.querySelector("canvas");
        const data = canvas?.getContext("2d")?.getImageData(0, 0, canvas.width, canvas.height).data ?? [];
        let pixels = 0;
        for (let i = 0; i < data.length; i += 4) if (data[i] === r && data[i + 1] === g && data[i + 2] === b) pixels++;
        return pixels;
      });

  /** Waits for the dialog's verdict, and retries as a user would if an election gets in the way. */
  const verdict = (/** @type {RegExp} */ expected) =>
    eventually(async () => {
      const title = await dialog().getByRole("heading", { level: 3 }).innerText();
      if (/^(Dry run failed|Not applied|Outcome unknown)$/.test(title))
        await button(/^(Retry|Check again)$/).click({ timeout: 2000 });
      assert.match(title, expected);
      return dialog().innerText();
    });
  const dryRun = () => verdict(/^Dry run: /);

  /** @param {string} verb */
  async function confirm(verb) {
    await button(verb).click();
    return verdict(/^(Accepted|Rejected|Permission denied)$/);
  }

  /**
   * Opens an action's dialog, fills it in, and waits for an accepted dry run. On a slow machine, the cluster can reassign a
   * dispatcher at any moment and rightly reject the request, so this starts over.
   * @param {string} verb
   * @param {() => Promise<unknown>} [fill]
   */
  function prepare(verb, fill) {
    return eventually(async () => {
      if (await dialog().isVisible()) await page.keyboard.press("Escape");
      await dialog().waitFor({ state: "detached" });
      await button(`${verb}…`).first().click(); // a concern may offer the same action
      await fill?.();
      assert.match(await dryRun(), /would be accepted/);
    });
  }

  /** @type {(verb: string, fill?: () => Promise<unknown>) => Promise<void>} */
  async function act(verb, fill) {
    await eventually(async () => {
      await prepare(verb, fill);
      assert.match(await confirm(verb), /^Accepted$/m);
    });
    await button("Done").click();
    await dialog().waitFor({ state: "detached" });
  }

  /** @param {string} text */
  async function goToTime(text) {
    await page.getByRole("textbox", { name: "Go to time" }).fill(text);
    await page.keyboard.press("Enter");
  }

  const chooseAgent = () =>
    dialog()
      .getByRole("radio", { name: /^n[14]/ })
      .first()
      .check();

  /** @type {(by: string, dispatcher: string, to: string) => Promise<api.AdmitOperatorResponse>} */
  const moveAs = (by, dispatcher, to) =>
    call(cluster.url, "Operators/AdmitOperator", {
      header: { requestId: crypto.randomUUID(), by },
      operator: { kind: "OPERATOR_KIND_MOVE", dispatcher, fromAny: true, to },
    });

  /** @param {string} startText */
  async function ordersSpan(startText) {
    const found = (await cluster.settled("shop")).find((d) => d.table === "orders" && d.span?.startText === startText);
    assert.ok(found, startText);
    return found;
  }

  it("leads from a failed changefeed to its next step and its barrier", async () => {
    await visit("");
    await page.getByRole("heading", { name: /needs? action$/ }).waitFor();
    await region("Needs attention").locator("pre", { hasText: "weir changefeed resume billing" }).waitFor();
    await region("Needs attention").getByRole("button", { name: "Resume…" }).waitFor();
    await page.getByRole("link", { name: "Servers 3 of 3 reachable" }).waitFor();
    await region("Recent events").getByRole("listitem").first().waitFor();
    await audit(page, "overview");
    await region("In progress").getByRole("link", { name: "Schema change" }).click();
    await region("State").getByText("alter table invoices").waitFor();
    await region("Reports").getByRole("cell", { name: "counted" }).first().waitFor();
    await audit(page, "barrier");
  });

  it("decides a barrier with the permission that it showed", async () => {
    // The built-in sinks always learn the outcome of a write, so the status is forged, and the real dry run must object.
    await page.route("**/GetBarrier", async (route) => {
      const json = await (await route.fetch()).json();
      await route.fulfill({
        json: { ...json, barrier: { ...json.barrier, status: "BARRIER_STATUS_NEEDS_DECISION", permission: "7" } },
      });
    });
    await button("Decide…").click();
    const sent = page.waitForRequest("**/DryRun");
    await dialog().getByLabel("Write again").check();
    const { changefeed, permission, decision } = (await sent).postDataJSON().decideBarrier;
    assert.deepEqual([changefeed, permission, decision], ["billing", "7", "BARRIER_DECISION_WRITE_AGAIN"]);
    assert.match(await dryRun(), /NOT_UNDECIDED|STALE_PERMISSION/);
    await page.unrouteAll({ behavior: "wait" });
  });

  it("shows the spans of a killed agent change owner", async () => {
    await visit("map", { changefeed: "shop" });
    await eventually(async () => {
      const dispatchers = await cluster.settled("shop");
      if (!dispatchers.some(({ node }) => node === "n2")) await moveAs("test", dispatchers[0]?.id ?? "", "n2");
      earlier.rows = expected(dispatchers);
      earlier.index = (await call(cluster.url, "Cluster/GetStatus", {})).header?.index ?? "";
      earlier.time = new Date().toISOString();
      assert.deepEqual(expected(await cluster.settled("shop")), earlier.rows);
    });
    await legend("n2 [1-9]").waitFor();
    const owned = await pixelsOf("n2");
    assert.ok(owned > 0);

    cluster.kill("n2");
    await legend("n2 0 expired").waitFor();
    await cluster.settled("shop");
    await eventually(async () => assert.ok((await pixelsOf("n2")) < owned / 2)); // corners mark the previous owner

    await button("List view").click();
    await listMatchesCluster();
  });

  it("selects and opens a span with the keyboard", async () => {
    await button("List view").click();
    await page.getByRole("application").focus();
    for (const key of ["Home", "ArrowDown", "ArrowUp", "ArrowRight", "ArrowRight"]) await page.keyboard.press(key);
    const { id } = await ordersSpan("(200)");
    await page.getByRole("status").getByText(`Dispatcher ${id}, public.orders, [200, 300)`).waitFor({ state: "attached" });
    await button("Move…").waitFor();
    await audit(page, "map");
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: `Dispatcher ${id}` }).waitFor();
    await region("History").getByRole("link", { name: id, exact: true }).first().waitFor();
    await audit(page, "dispatcher");
  });

  it("drains a node, and repeats the request id when a response is lost", async () => {
    await visit("node", { name: "n3" });
    /** @type {string[]} */
    const ids = [];
    await page.route("**/StartDrain", async (route) => {
      ids.push(route.request().postDataJSON().header.requestId);
      const response = await route.fetch();
      await (ids.length <= 3 ? route.abort() : route.fulfill({ response }));
    });
    await prepare("Drain");
    assert.equal((await call(cluster.url, "Nodes/GetNode", { name: "n3" })).node?.drain, undefined);
    await button("Drain").click();
    await dialog().getByText("Outcome unknown").waitFor();
    assert.match(await verdict(/^(Accepted|Rejected)$/), /^Accepted$/m);
    assert.ok(ids.length >= 4 && new Set(ids).size === 1, String(ids));
    await page.unrouteAll({ behavior: "wait" });
    await button("Done").click();
    await page.getByText("The node is drained and owns 0 dispatchers.").waitFor();
    await region("History").getByText("Node n3 finished draining").first().waitFor();
    await audit(page, "node");
  });

  it("moves, splits and merges, and keeps the map in key order", async () => {
    const { id } = await ordersSpan("(200)");
    await visit("map", { changefeed: "shop", view: "list", dispatcher: id });
    await act("Move", chooseAgent);
    await listMatchesCluster();
    const { operators } = await call(cluster.url, "Operators/ListOperators", {
      state: "OPERATOR_STATE_FINISHED",
      dispatcher: id,
    });
    assert.ok(operators.some(({ kind, by }) => kind === "OPERATOR_KIND_MOVE" && by === "console"));
    await act("Split", () => dialog().getByRole("textbox").fill("250"));
    const child = await ordersSpan("(250)");
    await listMatchesCluster();
    await visit("map", { changefeed: "shop", view: "list", dispatcher: child.id });
    await act("Merge", () => dialog().getByLabel("Next span").check());
    assert.equal((await ordersSpan("(250)")).span?.endText, "(400)");
    await listMatchesCluster();
  });

  it("slides back to the state before the incident", async () => {
    await page.getByRole("slider").fill(earlier.index);
    await page.getByText(`Showing the state after entry ${earlier.index}`).waitFor();
    assert.deepEqual(await listed(), earlier.rows);
    await page
      .getByRole("group", { name: "Time" })
      .locator("strong", { hasText: /\d\d:\d\d:\d\d/ })
      .waitFor();
    await button("Live").click();
    await page.getByText("Showing the state after").waitFor({ state: "detached" });
    await goToTime(earlier.time);
    await page.getByText("Showing the state after").waitFor();
    assert.deepEqual(await listed(), earlier.rows);
    await button("List view").click();
    await legend("n2 [1-9]").waitFor();
    await page.getByRole("application").press("Home");
    await region("Selected span").waitFor();
    assert.equal(await button("Move…").count(), 0);
    await audit(page, "past");
    await button("Play").click();
    await legend("n2 0 expired").waitFor();
    await button("Live").click();
    await button("List view").click();
    await listMatchesCluster();
    await visit("log", { node: "n2" });
    await region("Entries").getByText("Node n2 expired").first().waitFor();
  });

  it("pauses and resumes a changefeed, and sorts and filters its tables", async () => {
    await visit("changefeed", { name: "shop" });
    await act("Pause");
    await region("State")
      .getByText(/^paused since entry \d+, set by console$/)
      .waitFor();
    await act("Resume");
    await region("State")
      .getByText(/^running since entry \d+, set by console$/)
      .waitFor();
    await audit(page, "changefeed");
    /** @param {string[]} names */
    const tablesAre = (...names) =>
      eventually(async () =>
        assert.deepEqual(
          await region("Tables").locator("td:first-child a").allInnerTexts(),
          names.map((name) => `public.${name}`),
        ),
      );
    await button("Spans").click();
    await tablesAre("orders", "customers", MARKUP);
    await button("Spans").click();
    await tablesAre(MARKUP, "customers", "orders");
    await page.getByLabel("Filter tables").pressSequentially("ERS");
    await tablesAre("customers", "orders");
  });

  it("creates, configures and removes a changefeed whose name is markup", async () => {
    const name = `${MARKUP} "größe"&a=b#c`;
    const { source, sink } = writeSource(cluster.dir, ["unwanted", MARKUP]);
    await visit("create");
    for (const [label, value] of Object.entries({ name, source, sink }))
      await page.getByRole("textbox", { name: label }).fill(value);
    await button("List tables").click();
    await page.getByLabel("Select all").check();
    await button("Run preflight check").click();
    await page.getByText("The check found no problem.").waitFor();
    await page.getByLabel("public.unwanted").uncheck();
    await page.getByRole("button", { name: "Create…", disabled: true }).waitFor(); // the check was about other tables
    await button("Run preflight check").click();
    await act("Create");
    await page.getByRole("heading", { level: 1, name }).waitFor();
    const { tables } = await call(cluster.url, "Tables/ListTables", { changefeed: name });
    assert.deepEqual(
      tables.map((table) => table.name),
      [MARKUP],
    );
    await act("Set lag threshold", () => dialog().getByRole("textbox").fill("5m"));
    await page.getByText("threshold 5 min").waitFor();
    assert.equal(await page.locator("img").count(), 0);
    await act("Remove", () => dialog().getByRole("textbox").fill(name));
    await page.getByRole("heading", { level: 1, name: "Changefeeds" }).waitFor();
  });

  it("looks up events by their time", async () => {
    await visit("events");
    await goToTime("03:10 yesterday");
    await page.getByText("From yesterday 02:40:00 to yesterday 03:40:00").waitFor();
    await page.getByText("No matching events").waitFor();
    await goToTime("1m ago");
    await page
      .locator("[data-event=request]", { hasText: MARKUP })
      .getByText(/was removed.*console/)
      .waitFor();
    assert.equal(await page.locator("img").count(), 0);
  });

  it("names the winner of a race that has already finished", async () => {
    const { id } = await ordersSpan("(500)");
    await visit("dispatcher", { id });
    await eventually(async () => {
      await prepare("Move", chooseAgent);
      await moveAs("carol", id, await dialog().getByRole("radio", { checked: true }).inputValue());
      await cluster.settled("shop");
      assert.match(await confirm("Move"), /NOT_OWNER/);
    });
    await dialog()
      .getByText(/^carol at entry \d+$/)
      .waitFor();
  });

  it("names the winner of a race that is still running", async () => {
    const { id } = await ordersSpan("(100)");
    await visit("dispatcher", { id });
    await prepare("Move", chooseAgent);
    await cluster.registerUnresponsiveNode(MARKUP);
    const { admission } = await eventually(() => moveAs("alice <b>", id, MARKUP));
    assert.match(await confirm("Move"), /^Rejected$.*OPERATOR_EXISTS/ms);
    await dialog().getByText(`alice <b> at entry ${admission?.index}`).waitFor();
    await audit(page, "rejected");

    const { operator } = await call(cluster.url, "Operators/GetOperator", { opId: admission?.opId });
    await dialog().getByRole("link", { name: operator?.idText }).click();
    await page.getByRole("heading", { name: `Operator ${operator?.idText}` }).waitFor();
    await region("History").getByText("admitted, requested by alice <b>").waitFor();
    await audit(page, "operator");

    await region("State")
      .getByRole("link", { name: `entry ${admission?.index}` })
      .click();
    await region("Commands").getByText("admit-operator").waitFor();
    await audit(page, "entry");
  });

  it("cancels a move to a node whose name is markup, fences the node, and keeps the name as text", async () => {
    const name = `${MARKUP}&a=b#"`;
    await cluster.registerUnresponsiveNode(name);
    const { admission } = await eventually(() => moveAs("alice", "1", name));
    await visit("operator", { id: admission?.opId ?? "" });
    await act("Cancel operator");
    await region("State")
      .getByText(/^(aborting|canceled)$/)
      .waitFor();
    await page.keyboard.press("/");
    await page.keyboard.insertText("<img");
    await page.keyboard.press("Enter");
    await region("Results")
      .getByRole("link", { name: `Node ${name}` })
      .click();
    await act("Fence", () => dialog().getByRole("textbox").fill(MARKUP));
    await region("History").getByText(`Node ${name} fenced: ${MARKUP}`).waitFor();
    assert.equal(await page.locator("img, b").count(), 0);
  });

  it("leads from a group without workers to its shards, and moves one", async (t) => {
    await cluster.cli("group", "create", "tenants", "--named");
    await cluster.cli("group", "add", "tenants", "acme", "globex", MARKUP);
    await visit("");
    await region("Groups").getByRole("link", { name: "tenants" }).click();
    await page.getByRole("heading", { level: 1, name: "tenants" }).waitFor();
    await region("Needs attention").getByText("NO_WORKER").waitFor();
    const workers = ["a", "b"].map((name) => cluster.startWorker("tenants", name));
    t.after(() => Promise.all(workers.map((worker) => worker.stop())));
    await page.locator(".tiles").getByText("3 of 3").waitFor();
    await audit(page, "group");

    await region("Shards").getByRole("link", { name: MARKUP }).click();
    await page.getByRole("link", { name: "tenants", exact: true }).waitFor();
    await page.getByRole("link", { name: "Show on map" }).click();
    await region("Selected shard").getByText(MARKUP).waitFor();
    assert.equal(await button("Split…").count(), 0);
    await act("Move", () => dialog().getByRole("radio").check()); // the other worker is the only choice
  });

  it("says when there is no leader, and when the connection is lost", async () => {
    await visit("");
    cluster.kill("s2");
    cluster.kill("s3");
    await page.getByRole("alert").getByText("No leader.").waitFor();
    await page.getByRole("heading", { name: "No quorum: work has stopped" }).waitFor();
    await page.locator("[data-concern=SERVER_FENCED]").getByText("Start s2 and s3").waitFor();
    await audit(page, "no-leader");
    await visit("cluster");
    await region("Servers").getByText("unreachable").nth(1).waitFor();
    assert.doesNotMatch(await region("Agents").innerText(), /\blive\b|with a lease/);
    await visit("map");
    await legend("n2 0 expired").waitFor();
    cluster.kill("s1");
    const killedMs = Date.now();
    await page.getByRole("alert").getByText("Connection lost.").waitFor();
    assert.ok(await legend("n1").isVisible());

    await visit("");
    const verdict = await page.getByText("The server does not respond.").innerText();
    const lastSeconds = Array.from({ length: 15 }, (_, i) => `It last did at ${clockTime(killedMs + 1000 - i * 1000)}.`);
    assert.ok(
      lastSeconds.some((sentence) => verdict.includes(sentence)),
      verdict,
    );
  });

  it("says when the certificate lacks a permission", async (t) => {
    const sandbox = new Sandbox();
    t.after(() => sandbox.stop());
    await sandbox.run("tls", "ca");
    await sandbox.run("tls", "issue", "server", "s1", "--host", "127.0.0.1");
    const tls = ["--tls-ca", "tls/ca.crt", "--tls-cert", "tls/s1.server.crt", "--tls-key", "tls/s1.server.key"];
    const [raft, grpc, http = ""] = await freeAddresses();
    sandbox.start("server", "--id", "s1", "--data", "s1", "--peer", `s1=${raft}=${grpc}`, "--http", http, "--agent", ...tls);

    /** @param {string} role */
    const openAs = async (role) => {
      await sandbox.run("tls", "issue", role, "bob");
      const file = join(sandbox.dir, "tls", `bob.${role}`);
      const clientCertificates = [{ origin: `https://${http}`, certPath: `${file}.crt`, keyPath: `${file}.key` }];
      page = await browser.newPage({ clientCertificates, ignoreHTTPSErrors: true });
      page.setDefaultTimeout(TIMEOUT_MS);
      await eventually(async () => assert.ok((await page.goto(`https://${http}/`))?.ok()));
    };
    await openAs("reader");
    await page.getByRole("navigation").getByRole("link", { name: "Cluster" }).click();
    await region("Agents").getByRole("link", { name: "s1" }).click();
    await prepare("Drain");
    assert.match(await confirm("Drain"), /Actions need an administrator's certificate/);
    await page.close();
    await openAs("agent");
    await page.getByRole("alert").getByText("Permission denied.").waitFor();
  });

  it("has the browser refuse strings as markup", () =>
    assert.rejects(page.evaluate("document.body.innerHTML = '<b>'"), /TrustedHTML/));

  it("raised no script error and violated no policy", () => assert.deepEqual(scriptErrors, []));
});
