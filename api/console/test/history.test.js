// Records an incident on a real cluster, makes it a day old, kills the leader, and finds the incident by its time.

/** @import { ChildProcess } from "node:child_process" */

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { promisify } from "node:util";
import { crc32 } from "node:zlib";
import { call, eventually, launch, TIMEOUT_MS } from "./browser.js";
import { createChangefeed, unsupportedChange } from "./changefeeds.js";
import { DevCluster, freeAddresses } from "./cluster.js";

const binary = process.env.WEIR_BINARY ?? "weir";
const DAY_MS = 86_400_000;
const stale = /** @type {const} */ ({ consistency: "CONSISTENCY_STALE" });

// Times of day must be read in the user's zone. This one is not a whole number of hours from UTC, and has no summer time.
const timeZone = "Asia/Kolkata";

/** Three servers with embedded agents. Unlike under weir dev, a server that is killed stays dead. */
class Servers extends DevCluster {
  /** @type {{ id: string, raft: string, grpc: string, http: string, child?: ChildProcess }[]} */
  members = [];

  /** @override */
  async open() {
    while (this.members.length < 3) {
      const [raft = "", grpc = "", http = ""] = await freeAddresses();
      this.members.push({ id: `s${this.members.length + 1}`, raft, grpc, http });
    }
    const peers = this.members.map(({ id, raft, grpc }) => `${id}=${raft}=${grpc}`).join(",");
    for (const member of this.members) {
      const args = ["server", "--plaintext", "--agent", "--id", member.id, "--data", member.id];
      args.push("--peer", peers, "--http", member.http);
      member.child = spawn(binary, args, { cwd: this.dir, env: {}, stdio: "ignore" });
    }
    await eventually(async () => {
      const { nodes } = await call(this.survivor(), "Nodes/ListNodes", {});
      assert.equal(nodes.filter((node) => node.lease?.gateOpen).length, 3);
    });
  }

  /** Returns the URL of a running server. */
  survivor() {
    return `http://${this.members.find(({ child }) => !child?.killed)?.http}`;
  }

  /** @param {string} [only] A server's id. The default is all servers. */
  async crash(only) {
    const killed = this.members.flatMap(({ id, child }) => (id === (only ?? id) && child?.kill("SIGKILL") ? [child] : []));
    await Promise.all(killed.map((child) => once(child, "exit")));
  }

  async crashLeader() {
    const { leader } = await call(this.survivor(), "Cluster/GetStatus", {});
    await this.crash(leader);
  }

  /**
   * @override
   * @param {string[]} args
   */
  cli(...args) {
    const servers = this.members.map(({ grpc }) => grpc).join(",");
    return promisify(execFile)(binary, [...args, "--servers", servers, "--timeout", "60s"], { env: { TZ: timeZone } });
  }
}

/**
 * Dates every record of a stopped server a day earlier. The format is in docs/reference/formats.md.
 * @param {string} dir
 */
function backdate(dir) {
  for (const name of readdirSync(dir)) {
    const data = readFileSync(join(dir, name));
    for (let at = 0; at < data.length;) {
      const end = at + 37 + data.readUInt32BE(at + 8);
      data.writeBigInt64BE(data.readBigInt64BE(at + 13) - BigInt(DAY_MS), at + 13);
      data.writeUInt32BE(crc32(data.subarray(at + 8, end)), at + 4);
      at = end;
    }
    writeFileSync(join(dir, name), data);
  }
}

/** Formats a time as a person would type it, such as "2026-03-01 03:10". */
const typed = (/** @type {number} */ unixMs) => new Date(unixMs).toLocaleString("sv", { timeZone }).slice(0, 16);

it("finds yesterday's incident by its time after a leader change", async (t) => {
  const cluster = new Servers();
  t.after(async () => {
    await cluster.crash();
    await cluster.stop();
  });
  await cluster.open();
  const since = Date.now() - DAY_MS;
  await createChangefeed(cluster, "shop", { orders: 3 });
  await createChangefeed(cluster, "billing", { invoices: 1 }, [unsupportedChange]);
  await eventually(async () => {
    const { events } = await call(cluster.survivor(), "History/ListEvents", { changefeed: "billing", kinds: ["concern"] });
    assert.ok(events.some(({ severity }) => severity === "SEVERITY_ACTION_REQUIRED"));
  });
  await cluster.cli("changefeed", "remove", "billing");
  for (const { id } of cluster.members) {
    await eventually(() => assert.match(readFileSync(join(cluster.dir, id, "history", "events"), "latin1"), /Ended after/));
  }
  await cluster.crash();
  const until = Date.now() - DAY_MS;
  for (const { id } of cluster.members) backdate(join(cluster.dir, id, "history"));
  await cluster.open();
  await cluster.crashLeader();
  const range = ["--since", typed(since), "--until", typed(until).slice(-5)];
  const failure = /The trigger of changefeed billing failed on node s\d/;

  await t.test("with the CLI", async () => {
    await call(cluster.survivor(), "Cluster/GetStatus", {}); // waits for the election
    const { stdout } = await cluster.cli("events", ...range);
    t.diagnostic(stdout);
    assert.match(stdout, failure);
    assert.match(stdout, /Cause: .*total/);
    assert.match(stdout, /request +Changefeed billing was removed\. \(by /);
    assert.match(stdout, /resolved +Ended after .*billing/);
    const today = await cluster.cli("events", "--since", "2h");
    assert.match(today.stdout, /became the leader/);
    assert.doesNotMatch(today.stdout, /billing/);
  });

  await t.test("in the page", async () => {
    const browser = await launch();
    t.after(() => browser.close());
    const page = await browser.newPage({ timezoneId: timeZone });
    page.setDefaultTimeout(TIMEOUT_MS);
    await page.goto(`${cluster.survivor()}/#/events?since=${since}&until=${until}`);
    const row = page.locator('[data-event="failure"]', { hasText: failure }).first();
    assert.match(await row.innerText(), /total/);
    const shown = Date.parse((await row.locator("time").first().getAttribute("datetime")) ?? "");
    assert.ok(since <= shown && shown <= until);
    assert.equal(await page.locator('[data-event="leader"]').count(), 0, "the elections are outside the range");
  });

  await t.test("without a quorum", async () => {
    await cluster.crashLeader();
    const { stdout, stderr } = await cluster.cli("events", ...range, "--kind", "failure", "-o", "json");
    assert.match(stderr, /no leader responded/);
    assert.match(JSON.parse(stdout).events[0].summary, failure);
    const request = { read: stale, names: ["shop"], sinceUnixMs: String(since), untilUnixMs: String(until) };
    const { series } = await call(cluster.survivor(), "History/ListSeries", request);
    assert.ok(series[0]?.rowsPerSecond.some((rate) => rate >= 0));
  });
});
