// Runs three servers, three agents and the changefeed app between two PostgreSQL servers. Unlike weir dev, it can start each
// process again, and with other settings.

/** @import { ChildProcess } from "node:child_process" */

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { call, eventually } from "../browser.js";
import { freeAddresses } from "../cluster.js";
import { env, PASSWORD, Postgres } from "./postgres.js";

const binary = process.env.WEIR_BINARY ?? "weir";
export const SERVERS = ["s1", "s2", "s3"];
export const AGENTS = ["n1", "n2", "n3"];

/** About 20 transactions a second. */
const LOAD = `WITH added AS (INSERT INTO orders (total) SELECT 100 * random() FROM generate_series(1, 5))
  UPDATE customers SET visits = visits + 1 WHERE id = (SELECT ceil(100 * random())) \\watch 0.05`;

export class Deployment {
  dir = mkdtempSync(join(tmpdir(), "weir-oncall-"));
  /** @type {Map<string, ChildProcess>} */
  #processes = new Map();

  static async reserve() {
    return new Deployment(await freeAddresses(3 * SERVERS.length + 2));
  }

  /** @param {string[]} addresses */
  constructor(addresses) {
    const next = () => String(addresses.pop());
    chmodSync(this.dir, 0o755);
    this.source = new Postgres(join(this.dir, "source"), next());
    this.sink = new Postgres(join(this.dir, "sink"), next());
    this.servers = SERVERS.map((id) => ({ id, raft: next(), grpc: next(), http: next() }));
    this.apiAddresses = this.servers.map(({ grpc }) => grpc).join(",");
  }

  async open() {
    await Promise.all([this.source.create(), this.sink.create()]);
    for (const name of [...SERVERS, ...AGENTS]) this.start(name);
    await this.source.sql(
      "CREATE TABLE orders (id bigserial PRIMARY KEY, total numeric(8, 2))",
      "CREATE TABLE customers (id int PRIMARY KEY, visits int)",
      "INSERT INTO customers SELECT generate_series(1, 100), 0",
    );
    await eventually(async () => {
      const { nodes } = await call(this.url("s1"), "Nodes/ListNodes", {});
      assert.equal(nodes.filter((node) => node.lease?.gateOpen).length, AGENTS.length);
    });
    await this.shell(`weir source install ${this.source.uri} --timeout 60s`);
    await this.shell(
      `weir changefeed create app --source ${this.source.uri} --sink ${this.sink.uri} --table 'public.*' --timeout 60s`,
    );
    this.openSession(this.source, "shop", LOAD).stdout.resume();
  }

  async close() {
    await Promise.all([...this.#processes.keys()].map((name) => this.stop(name)));
    await Promise.all([this.source.stop(), this.sink.stop()]);
    await eventually(() => rmSync(this.dir, { recursive: true }));
  }

  /** @param {string} server */
  url(server) {
    return `http://${this.servers.find(({ id }) => id === server)?.http}`;
  }

  /** @param {string} name A server or an agent. */
  start(name, password = PASSWORD) {
    const server = this.servers.find(({ id }) => id === name);
    const peers = this.servers.map(({ id, raft, grpc }) => `${id}=${raft}=${grpc}`).join(",");
    const args = server
      ? ["server", "--plaintext", "--id", name, "--peer", peers, "--http", server.http]
      : ["agent", "--node", name, "--servers", this.apiAddresses];
    const log = openSync(join(this.dir, `${name}.log`), "a");
    const child = spawn(binary, [...args, "--data", join(this.dir, name), "--stop-on-stdin-eof"], {
      env: { ...env, PGPASSWORD: password },
      stdio: ["pipe", log, log],
    });
    closeSync(log);
    this.#processes.set(name, child);
  }

  /**
   * @param {string} name A server, an agent, or the application of a database session.
   * @param {NodeJS.Signals} signal
   */
  async stop(name, signal = "SIGKILL") {
    const child = this.#processes.get(name);
    if (child?.kill(signal)) await once(child, "exit");
  }

  /** @param {string} name A server or an agent. */
  log(name) {
    return readFileSync(join(this.dir, `${name}.log`), "utf8");
  }

  /**
   * @param {Postgres} database
   * @param {string} application
   * @param {string} script
   */
  openSession(database, application, script) {
    const client = database.openSession(application, script);
    this.#processes.set(application, client);
    return client;
  }

  /**
   * Runs a command line as the person on call would, and returns its output.
   * @param {string} line
   */
  async shell(line) {
    const { stdout } = await promisify(execFile)("sh", ["-c", `weir() { command "$0" "$@"; }; ${line}`, binary], {
      cwd: this.dir,
      env: { ...env, PGPASSWORD: PASSWORD, WEIR_SERVERS: this.apiAddresses },
    });
    return stdout;
  }

  /** Returns the servers' ids, the leader's first. */
  async roles() {
    const { members } = await call(this.url("s1"), "Cluster/GetStatus", {});
    const ids = members
      .toSorted((a, b) => Number(b.role === "ROLE_LEADER") - Number(a.role === "ROLE_LEADER"))
      .map(({ id }) => id);
    return /** @type {[string, string, string]} */ (ids);
  }

  async dispatchers() {
    return (await call(this.url("s1"), "Dispatchers/ListDispatchers", { changefeed: "app" })).dispatchers;
  }

  /** Stops the load, and waits until the sink has exactly the source's rows. */
  async expectEqualRows() {
    assert.equal(this.#processes.get("shop")?.exitCode, null, "the load has ended early");
    await this.stop("shop");
    const tables = await this.source.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public'");
    const digests = tables
      .split("\n")
      .map((table) => `SELECT count(*), md5(string_agg(to_jsonb(t)::text, '' ORDER BY id)) FROM ${table} t`);
    await eventually(async () => assert.equal(await this.sink.sql(...digests), await this.source.sql(...digests)));
  }
}
