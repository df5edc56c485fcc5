// Runs real clusters of the binary that $WEIR_BINARY names.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:http2";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { call, eventually } from "./browser.js";

const binary = process.env.WEIR_BINARY ?? "weir";
/** The developer's own settings must not lead a test to another cluster. */
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("WEIR_")));

/** A temporary directory with one long-running process. */
export class Sandbox {
  dir = mkdtempSync(join(tmpdir(), "weir-console-"));
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #process;
  /** What that process has printed. */
  output = "";

  /** @param {Record<string, string>} variables Further environment variables of the long-running process. */
  constructor(variables = {}) {
    this.variables = variables;
  }

  /** @param {string[]} args */
  run(...args) {
    return promisify(execFile)(binary, args, { cwd: this.dir, env });
  }

  /** @param {string[]} args */
  start(...args) {
    this.startProgram(binary, args);
  }

  /**
   * @param {string} program
   * @param {string[]} args
   */
  startProgram(program, args) {
    const child = spawn(program, args, {
      cwd: this.dir,
      env: { ...env, ...this.variables },
      stdio: ["ignore", "pipe", "ignore"],
    });
    child.stdout.on("data", (text) => {
      this.output += text;
    });
    const kill = () => child.kill("SIGKILL"); // the children of weir dev exit with it
    process.once("exit", kill);
    child.once("exit", () => process.off("exit", kill));
    this.#process = child;
  }

  /** Keeps the directory. */
  async killProcess() {
    if (this.#process?.kill("SIGKILL")) await once(this.#process, "exit");
  }

  async stop() {
    await this.killProcess();
    await eventually(() => rmSync(this.dir, { recursive: true, force: true }));
  }
}

/**
 * @param {string} script A file in this directory.
 * @param {Record<string, string>} variables
 * @param {string[]} args
 */
function startPython(script, variables, ...args) {
  const path = (/** @type {string} */ relative) => fileURLToPath(new URL(relative, import.meta.url));
  const worker = new Sandbox({ ...variables, PYTHONPATH: path("../../../sdk/python/src") });
  worker.startProgram("/usr/bin/python3", ["-B", path(script), ...args]);
  return worker;
}

/** Three servers with TLS, each of which can be killed and started again. Ann is an administrator, and Bob a reader. */
export class SecureCluster extends Sandbox {
  /** @type {{ id: string, raft: string, grpc: string, http: string, sandbox: Sandbox }[]} */
  servers = [];

  async open() {
    await this.run("tls", "ca");
    await this.run("tls", "issue", "operator", "ann");
    await this.run("tls", "issue", "reader", "bob");
    const addresses = await freeAddresses(9);
    for (const id of ["s1", "s2", "s3"]) {
      const [raft = "", grpc = "", http = ""] = addresses.splice(0, 3);
      await this.run("tls", "issue", "server", id, "--host", "127.0.0.1");
      this.servers.push({ id, raft, grpc, http, sandbox: new Sandbox() });
    }
    for (const server of this.servers) this.startServer(server);
  }

  /** @param {string} name Such as bob.reader. */
  files(name) {
    const [ca, cert, key] = ["ca.crt", `${name}.crt`, `${name}.key`].map((file) => join(this.dir, "tls", file));
    return { ca: `${ca}`, cert: `${cert}`, key: `${key}` };
  }

  /** @param {string} name */
  #flags = (name) => Object.entries(this.files(name)).flatMap(([flag, path]) => [`--tls-${flag}`, path]);
  #addresses = () => this.servers.map(({ grpc }) => grpc).join(",");

  /** @param {SecureCluster["servers"][number]} server */
  startServer({ id, http, sandbox }) {
    const peers = this.servers.flatMap((peer) => ["--peer", `${peer.id}=${peer.raft}=${peer.grpc}`]);
    sandbox.start("server", "--id", id, "--data", "data", ...peers, "--http", http, ...this.#flags(`${id}.server`));
  }

  /** @param {string[]} args Ann runs them. */
  cli(...args) {
    return this.run(...args, "--servers", this.#addresses(), "--timeout", "60s", ...this.#flags("ann.operator"));
  }

  /**
   * @param {string} script
   * @param {string} group Its certificate must have been issued.
   * @param {string[]} args
   */
  startPythonWorker(script, group, ...args) {
    const { ca, cert, key } = this.files(`${group}.worker`);
    return startPython(
      script,
      { WEIR_SERVERS: this.#addresses(), WEIR_TLS_CA: ca, WEIR_TLS_CERT: cert, WEIR_TLS_KEY: key },
      ...args,
    );
  }

  async stop() {
    await Promise.all(this.servers.map(({ sandbox }) => sandbox.stop()));
    await super.stop();
  }
}

/** Three servers and some agents under weir dev. */
export class DevCluster extends Sandbox {
  url = "";

  async open(agents = 4) {
    this.start("dev", "--dir", this.dir, "--port", "0", "--agents", String(agents));
    await eventually(async () => {
      this.url = `http://${this.#state().http[0]}`;
      const { nodes } = await call(this.url, "Nodes/ListNodes", {});
      assert.equal(nodes.filter((node) => node.lease?.gateOpen).length, agents);
    });
  }

  /** @returns {{ servers: string[], http: string[], processes: { name: string, pid: number }[] }} */
  #state() {
    return JSON.parse(readFileSync(join(this.dir, "weir-dev.json"), "utf8"));
  }

  /** @param {string[]} args */
  cli(...args) {
    return this.run(...args, "--dir", this.dir, "--timeout", "60s");
  }

  /**
   * Starts a worker, which by default does nothing with its shards. The caller stops it.
   * @param {string} group
   * @param {string} name
   * @param {string[]} rest Further flags, and the command.
   * @param {Record<string, string>} [variables] Its environment variables.
   */
  startWorker(group, name, rest = ["--", "sleep", "600"], variables) {
    const worker = new Sandbox(variables);
    worker.start("run", group, "--name", name, "--servers", this.#state().servers.join(","), ...rest);
    return worker;
  }

  /**
   * Starts a worker that uses the Python package of this repository. The caller stops it.
   * @param {string} script A file in this directory.
   */
  startPythonWorker(script) {
    return startPython(script, { WEIR_SERVERS: this.#state().servers.join(",") });
  }

  /** @param {string} name A server or an agent. */
  kill(name) {
    const child = this.#state().processes.find((candidate) => candidate.name === name);
    assert.ok(child, name);
    process.kill(child.pid, "SIGKILL");
  }

  /**
   * Waits until every dispatcher of a changefeed is running without an operator, and returns them.
   * @param {string} changefeed
   */
  settled(changefeed) {
    return eventually(async () => {
      const { dispatchers } = await call(this.url, "Dispatchers/ListDispatchers", { changefeed });
      assert.ok(dispatchers.every(({ phase, operator }) => phase === "PHASE_RUNNING" && operator === "0"));
      return dispatchers;
    });
  }

  /**
   * Registers a node that never opens a session. A move to it holds its dispatcher for the whole 30 s lease, whereas a move
   * between agents ends before a second request can race it. Register is not served as JSON, so this speaks gRPC.
   * @param {string} name At most 127 bytes.
   */
  async registerUnresponsiveNode(name) {
    await eventually(async () => {
      await this.#register([name], "", 30_000);
      await call(this.url, "Nodes/GetNode", { name });
    });
  }

  /**
   * Registers workers that never open a session, and waits until their leases have expired.
   * @param {string} group
   * @param {number} count
   */
  async registerEndedWorkers(group, count) {
    for (let first = 0; first < count; first += 200) {
      const names = Array.from({ length: Math.min(200, count - first) }, (_, i) => `${group}/w${first + i}`);
      await this.#register(names, group, 500);
    }
    await eventually(async () => {
      assert.deepEqual((await call(this.url, "Nodes/ListNodes", { group, omitEndedWorkers: true })).nodes, []);
    });
  }

  /**
   * @param {string[]} names
   * @param {string} group
   * @param {number} leaseMs
   */
  async #register(names, group, leaseMs) {
    /** @type {(n: number) => number[]} */
    const varint = (n) => (n < 128 ? [n] : [(n & 127) | 128, ...varint(n >> 7)]);
    /** @type {(field: number, value: Buffer) => Buffer} */
    const bytes = (field, value) => Buffer.from([(field << 3) | 2, value.length, ...value]);
    const [lease, clockClass, protocol] = [
      [5 << 3, ...varint(leaseMs)],
      [6 << 3, 1],
      [7 << 3, 1],
    ];
    const session = connect(`http://${this.#state().servers[0]}`);
    const calls = names.map((name) => {
      const header = bytes(1, bytes(1, Buffer.from(crypto.randomUUID())));
      const message = [
        ...header,
        ...bytes(3, Buffer.from(name)),
        ...lease,
        ...clockClass,
        ...protocol,
        ...bytes(15, Buffer.from(group)),
      ];
      const stream = session.request({
        ":method": "POST",
        ":path": "/weir.v1.NodeSession/Register",
        "content-type": "application/grpc",
      });
      return once(stream.end(Buffer.from([0, 0, 0, 0, message.length, ...message])).resume(), "close");
    });
    await Promise.all(calls);
    session.close();
  }
}

/** Returns loopback addresses that were free a moment ago. */
export async function freeAddresses(length = 3) {
  const servers = Array.from({ length }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const addresses = servers.map((server) => `127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return addresses;
}
