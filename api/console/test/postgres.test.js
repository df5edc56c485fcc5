// Uses the parts of the console that need PostgreSQL or recorded measurements. The steps share one cluster and run in order.

import assert from "node:assert/strict";
import { it } from "node:test";
import { href } from "../web/lib/route.js";
import { audit } from "./audit.js";
import { eventually, launch, TIMEOUT_MS } from "./browser.js";
import { MARKUP } from "./changefeeds.js";
import { Deployment } from "./oncall/deployment.js";

it("the console, with PostgreSQL", async (t) => {
  const browser = await launch();
  t.after(() => browser.close());
  const deployment = await Deployment.reserve();
  t.after(() => deployment.close());
  await deployment.open();
  const { source, sink } = deployment;
  const page = await browser.newPage({ permissions: ["clipboard-read", "clipboard-write"] });
  page.setDefaultTimeout(TIMEOUT_MS);
  /** @type {string[]} */
  const scriptErrors = [];
  page.on("pageerror", (error) => scriptErrors.push(String(error.stack)));
  page.on("console", (message) => /Content.Security|Trusted/i.test(message.text()) && scriptErrors.push(message.text()));

  /** @type {(name: string, params?: Record<string, string>) => Promise<unknown>} */
  const visit = (name, params) => page.goto(`${deployment.url("s1")}/${href(name, params)}`);
  const button = (/** @type {string} */ name) => page.getByRole("button", { name, exact: true });
  const region = (/** @type {string} */ name) => page.getByRole("region", { name, exact: true });
  const field = (/** @type {string} */ name) => page.getByRole("textbox", { name, exact: true });
  const healthy = () => page.locator("[data-headline=ok]").waitFor();
  /** @type {(query: string, rows: string) => Promise<void>} */
  const sinkReturns = (query, rows) => eventually(async () => assert.equal(await sink.sql(query), rows));

  /** @param {string} verb */
  async function confirm(verb) {
    assert.equal(await page.getByRole("heading", { name: /^Dry run/ }).innerText(), "Dry run: would be accepted");
    await button(verb).click();
    await button("Done").click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
  }

  await t.test("creates a changefeed only after its preflight check has passed", async () => {
    const create = `CREATE SCHEMA crm; CREATE TABLE crm."${MARKUP}" (id int PRIMARY KEY)`;
    await source.sql(
      create,
      `INSERT INTO crm."${MARKUP}" VALUES (1)`,
      "CREATE TABLE crm.notes (id int)",
      "INSERT INTO crm.notes VALUES (7)",
    );
    await sink.sql(create, `INSERT INTO crm."${MARKUP}" VALUES (2)`);
    await visit("create");
    await field("Name").fill("crm");
    await field("Source").fill(source.uri.replace("postgres:", "postgresql:"));
    await field("Sink").fill(sink.uri);
    await button("List tables").click();
    await page.getByLabel("Filter tables").fill("crm.");
    await page.getByLabel("Select all matches").check();
    await page.getByText("1 of 4 selected").waitFor();
    assert.ok(await page.getByLabel("Ignore them").isChecked());
    await page.getByLabel("Replicate them").check();
    await button("Run preflight check").click();
    await region("Preflight").locator("code").first().waitFor();
    assert.match(await region("Preflight").innerText(), /SINK_HAS_ROWS/);
    assert.ok(await button("Create…").isDisabled());
    await audit(page, "create");
    await page.getByLabel("Copy and replace").check();
    await button("Run preflight check").click();
    await button("Create…").click();
    await confirm("Create");
    await region("Source and sink").getByText("new_tables=add").waitFor();
    await region("Source and sink").getByText("reserved").waitFor();
    await sinkReturns(`TABLE crm."${MARKUP}"`, "1");
  });

  await t.test("adds a table with its rows, and removes it without them", async () => {
    await source.sql("ALTER TABLE crm.notes ADD PRIMARY KEY (id)");
    await button("Add tables…").click();
    await page.getByRole("checkbox", { name: "crm.notes" }).check();
    const dialog = page.getByRole("dialog");
    await dialog.getByRole("radio").last().check();
    await audit(page, "add-tables");
    assert.ok(await dialog.getByRole("radio").last().isChecked(), "a refresh keeps the choice");
    await dialog.getByRole("searchbox").press("Enter"); // this must not send the request, which would skip the rows
    await dialog.getByRole("radio").first().check();
    await confirm("Add tables");
    await sinkReturns("TABLE crm.notes", "7");
    await button("Remove crm.notes…").click();
    await confirm("Remove");
    await region("Tables").getByText("crm.notes").waitFor({ state: "detached" });
    await sinkReturns("TABLE crm.notes", "7");
  });

  await t.test("finds a difference, and repairs it from the overview", async () => {
    await sink.sql(`INSERT INTO crm."${MARKUP}" VALUES (4711)`);
    await button("Verify…").click();
    await button("Verify").click();
    await region("Your verification").getByText("4711").waitFor();
    await region("Verification").getByText("differences in 1 table").waitFor();
    assert.equal(await page.locator("img").count(), 0);
    await audit(page, "verification");
    await visit("");
    await page.locator("[data-headline]").waitFor();
    await button("Repair…").click();
    await button("Repair").click();
    await region("Your verification").getByText("1 of 1 table equal").waitFor();
    await region("Verification").getByText("no known differences").waitFor();
    await sinkReturns(`TABLE crm."${MARKUP}"`, "1");
    await button("Schedule…").click();
    await field("Pause between verifications").fill("24h");
    await confirm("Schedule");
    await region("Verification").getByText("every 24 h").waitFor();
  });

  await t.test("marks a skipped table, and recopies it from its card", async () => {
    await sink.sql("ALTER TABLE orders DROP COLUMN total");
    await visit("map");
    await page.getByRole("list", { name: "Marks" }).getByText("1 skipped").waitFor();
    await audit(page, "map-skipped");
    await button("List view").click();
    await page.getByRole("row", { name: /public.orders.*skipped/ }).waitFor();
    await audit(page, "map-list");
    await visit("changefeed", { name: "app", state: "skipped" });
    await eventually(async () =>
      assert.deepEqual(await region("Tables").locator("td:first-child a").allInnerTexts(), ["public.orders"]),
    );
    await region("Recent errors")
      .getByText(/no column total/)
      .first()
      .waitFor();
    await visit("");
    await page.locator("[data-headline=action]").waitFor();
    await page.locator("[data-part=statement] + button").click();
    await page.locator("[data-done]").waitFor();
    await sink.sql(await page.evaluate(() => navigator.clipboard.readText()));
    await button("Recopy public.orders…").click();
    await page.getByRole("radio", { name: "Replace" }).check();
    await confirm("Recopy");
    await healthy();
  });

  await t.test("charts the throughput, and zooms into a selection", async () => {
    await visit("changefeed", { name: "app", range: "15m" });
    const plot = page.getByRole("img", { name: /^Rows per second over time, peak [1-9]/ }).locator(".u-over");
    await plot.hover();
    await plot.getByText("not measured").waitFor(); // the cluster is younger than half the range
    const { width = 0 } = (await plot.boundingBox()) ?? {};
    await plot.dragTo(plot, { sourcePosition: { x: width / 3, y: 20 }, targetPosition: { x: (2 * width) / 3, y: 20 } });
    await page.waitForURL(/since=/);
    const params = new URLSearchParams(page.url().split("?")[1]);
    const minutesAgo = ["since", "until"].map((name) => Math.round((Date.now() - Number(params.get(name))) / 60_000));
    assert.deepEqual(minutesAgo, [10, 5]);
  });

  await t.test("offers a recopy instead of a resume after the slot is lost", async () => {
    await visit("changefeed", { name: "crm" });
    await deployment.shell("weir changefeed pause crm");
    const slot = await region("Source and sink")
      .getByText(/^weir_.*crm/)
      .innerText();
    await eventually(() => source.sql(`SELECT pg_drop_replication_slot('${slot}')`));
    await source.sql(`UPDATE crm."${MARKUP}" SET id = 3`);
    await region("Needs attention").getByRole("button", { name: "Recopy and resume…" }).first().click();
    assert.equal(await page.locator("button", { hasText: /^Resume…$/ }).count(), 0);
    await confirm("Recopy and resume");
    await sinkReturns(`TABLE crm."${MARKUP}"`, "3");
  });

  await t.test("has accessible lists", async () => {
    const loadedText = {
      changefeeds: "crm",
      groups: "No groups yet",
      events: "history goes back",
      cluster: "follower",
      log: "crm",
      search: "Changefeed crm",
    };
    for (const [name, text] of Object.entries(loadedText)) {
      await visit(name, { q: "crm" });
      await page.getByRole("heading", { level: 1, name }).waitFor();
      await page.getByText(text).first().waitFor();
      await audit(page, name);
    }
  });

  await t.test("links to another console when its server is lost", async () => {
    await visit("");
    await healthy();
    await deployment.stop("s1");
    await page.getByRole("heading", { name: "Cluster health is unknown" }).waitFor();
    await audit(page, "connection-lost");
    await page.getByRole("alert").getByRole("link", { name: "s2" }).click();
    await page.locator("[data-concern=SERVER_UNREACHABLE]").waitFor();
  });

  assert.deepEqual(scriptErrors, []);
});
