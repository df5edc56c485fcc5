// Runs a private PostgreSQL server.

import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "../browser.js";

const DEBIAN = "/usr/lib/postgresql";
const programs = process.env.PGBIN ?? join(DEBIAN, String(Math.max(...readdirSync(DEBIAN).map(Number))), "bin");

/** The developer's own settings must not lead a test to another cluster or database. */
export const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(WEIR_|PG)/.test(name)));

/** The password of the role weir. Other roles need none. */
export const PASSWORD = "test";

const idOfPostgres = (/** @type {string} */ flag) => Number(execFileSync("id", [flag, "postgres"]));
/** PostgreSQL refuses to run as root. */
const owner = process.getuid?.() === 0 ? { uid: idOfPostgres("-u"), gid: idOfPostgres("-g") } : undefined;

export class Postgres {
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #server;

  /**
   * @param {string} dir
   * @param {string} address
   */
  constructor(dir, address) {
    this.dir = dir;
    this.address = address;
    this.uri = `postgres://weir@${address}/postgres`;
  }

  async create() {
    mkdirSync(this.dir);
    if (owner) chownSync(this.dir, owner.uid, owner.gid);
    const args = ["-D", this.dir, "-U", "dba", "--no-sync", "-E", "UTF8", "--locale=C", "--wal-segsize=1"];
    await promisify(execFile)(join(programs, "initdb"), args, { ...owner, env, cwd: this.dir });
    writeFileSync(join(this.dir, "pg_hba.conf"), "host all weir 127.0.0.1/32 scram-sha-256\nhost all dba 127.0.0.1/32 trust\n");
    // Small segments keep the data small, but initdb scales max_wal_size down with them.
    writeFileSync(join(this.dir, "postgresql.conf"), "max_wal_size = 1GB\n", { flag: "a" });
    await this.start();
    await this.sql(`CREATE ROLE weir SUPERUSER LOGIN PASSWORD '${PASSWORD}'`);
  }

  async start() {
    const [host, port] = this.address.split(":");
    const settings = [
      `--listen_addresses=${host}`,
      `--port=${port}`,
      "--unix_socket_directories=",
      "--wal_level=logical",
      "--max_replication_slots=20",
      "--max_wal_senders=20",
      "--shared_buffers=32MB",
      "--fsync=off",
    ];
    this.#server = spawn(join(programs, "postgres"), ["-D", this.dir, ...settings], {
      ...owner,
      env,
      cwd: this.dir,
      stdio: "ignore",
    });
    await eventually(() => this.sql("SELECT 1"));
  }

  /** Stops the server at once, as in a crash. */
  async stop() {
    if (this.#server?.kill("SIGQUIT")) await once(this.#server, "exit");
  }

  /** @param {string} application */
  #psqlArguments(application) {
    return ["-XqAt", "-v", "ON_ERROR_STOP=1", `postgres://dba@${this.address}/postgres?application_name=${application}`];
  }

  /** @param {string[]} statements Each runs in its own transaction. */
  async sql(...statements) {
    const args = [...this.#psqlArguments("test"), ...statements.flatMap((statement) => ["-c", statement])];
    const { stdout } = await promisify(execFile)(join(programs, "psql"), args, { env });
    return stdout.trim();
  }

  /**
   * Runs a script in a session that then stays open. The caller kills the client.
   * @param {string} application
   * @param {string} script
   */
  openSession(application, script) {
    const client = spawn(join(programs, "psql"), this.#psqlArguments(application), { env, stdio: ["pipe", "pipe", "inherit"] });
    client.stdin.write(`${script}\n`);
    return client;
  }
}
