// Starts the installed Chromium.

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { chromium } from "playwright-core";

/** Long enough for an overloaded machine. Tests wait for conditions, so it costs nothing otherwise. */
export const TIMEOUT_MS = 60_000;

export const executablePath = (process.env.PATH ?? "")
  .split(delimiter)
  .flatMap((dir) => [join(dir, "chromium"), join(dir, "chromium-browser")])
  .find(existsSync);

export function launch() {
  if (!executablePath) throw new Error("chromium is not on PATH; install the package chromium");
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

/**
 * Repeats a check until it no longer throws.
 * @template T
 * @param {() => T | Promise<T>} check
 */
export async function eventually(check) {
  for (const deadline = Date.now() + TIMEOUT_MS; ;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

/**
 * Calls the HTTP API, and retries through an election.
 * @template {keyof import("#api").Methods} M
 * @param {string} url
 * @param {M} method
 * @param {import("#api").Methods[M]["request"]} request
 * @returns {Promise<import("#api").Methods[M]["response"]>}
 */
export async function call(url, method, request) {
  const init = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(request) };
  const response = await eventually(async () => {
    const attempt = await fetch(`${url}/weir.v1.${method}`, init);
    if (attempt.status > 500 || attempt.headers.get("Weir-Reason") === "NOT_LEADER")
      throw new Error(`${method}: ${await attempt.text()}`);
    return attempt;
  });
  if (!response.ok) throw new Error(`${method}: ${await response.text()}`);
  return response.json();
}
