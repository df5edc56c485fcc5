// Measures the console of the server at the URL in its argument. bench/README.md describes the method.

/** @import { Page } from "playwright-core" */

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { call, launch, TIMEOUT_MS } from "./browser.js";

const url = process.argv[2] ?? "";
const browser = await launch();
/** @type {Map<string, { limit: number, values: number[] }>} */
const results = new Map();

/** @type {(name: string, limit: number, value: number) => void} */
function record(name, limit, value) {
  results.set(name, { limit, values: [...(results.get(name)?.values ?? []), Math.round(value)] });
}

/**
 * Returns the Unix time of the first frame after an element's text matches. The canvas is painted with the text.
 * @param {Page} page
 * @param {string} selector
 * @param {string} pattern
 * @returns {Promise<number>}
 */
function shown(page, selector, pattern) {
  const deadline = Date.now() + TIMEOUT_MS;
  return page.evaluate(
    async ({ selector, pattern, deadline }) => {
      const matches = () =>
        [...document.querySelectorAll(selector)].some(({ textContent }) => new RegExp(pattern).test(textContent));
      for (let found = false; !found; await new Promise(requestAnimationFrame)) {
        if (Date.now() > deadline) throw new Error(`no ${selector} matches ${pattern}`);
        found = matches();
      }
      return Date.now();
    },
    { selector, pattern, deadline },
  );
}

/** @type {(name: string, view: string, selector: string, pattern: string) => Promise<Page>} */
async function load(name, view, selector, pattern) {
  const page = await browser.newPage({ viewport: { width: 1920, height: 1080 } }); // with an empty cache
  // Chromium spends over a second of CPU on the user interface of a new window, which is no cost of the page.
  await page.waitForTimeout(2000);
  const start = Date.now();
  await page.goto(`${url}/#/${view}`, { waitUntil: "commit" });
  record(`first useful paint, ${name} (ms)`, 2000, (await shown(page, selector, pattern)) - start);
  return page;
}

const loadMap = () => load("map", "map?colour=owners", ".legend li", "^0 absent");
const header = () => ({ requestId: crypto.randomUUID() });

/** @type {(page: Page, dispatcher: string, nodes: string[]) => Promise<void>} */
async function move(page, dispatcher, nodes) {
  await page.goto(`${url}/#/map?colour=owners&dispatcher=${dispatcher}`);
  await shown(page, ".map-area [role=status]", `^Dispatcher ${dispatcher},`);
  const from = (await call(url, "Dispatchers/GetDispatcher", { dispatcher })).dispatcher?.node;
  const to = nodes.find((name) => name !== from);
  const [start, visible] = [Date.now(), shown(page, ".map-area [role=status]", `running on ${to}$`)];
  await call(url, "Operators/AdmitOperator", {
    header: header(),
    operator: { kind: "OPERATOR_KIND_MOVE", dispatcher, from, to },
  });
  record("move, from the request until shown running (ms)", 1000, (await visible) - start);
}

/** @type {(page: Page, name: string) => Promise<number>} Returns the index of the expiry. */
async function failOver(page, name) {
  await call(url, "Nodes/FenceNode", { header: header(), name });
  const visible = await shown(page, ".legend button", `^${name} 0 expired`);
  await shown(page, ".legend li", "^0 absent");
  const index = (await call(url, "Nodes/GetNode", { name })).node?.endedAt;
  const { entries } = await call(url, "Changes/ListEntries", { fromIndex: index, toIndex: index });
  const expiry = entries[0]?.commands.find(({ kind }) => kind === "expire-node");
  record("node expiry, from the proposal until shown (ms)", 1000, visible - Number(expiry?.wallMs));
  return Number(index);
}

/** @type {(page: Page, index: number) => Promise<void>} */
async function slide(page, index) {
  const start = Date.now();
  await page.getByRole("slider").fill(String(index));
  record("time slider, until shown (ms)", Infinity, (await shown(page, ".past", `after entry ${index}\\b`)) - start);
}

/** Samples the largest renderer process, which is the open tab's, and returns a function that records the peaks. */
async function sampleMemory() {
  const { processInfo } = await (await browser.newBrowserCDPSession()).send("SystemInfo.getProcessInfo");
  const files = processInfo.filter(({ type }) => type === "renderer").map(({ id }) => `/proc/${id}/status`);
  /** @param {string[]} fields */
  const megabytes = (...fields) => {
    const sizes = files.filter(existsSync).map((file) => {
      const status = readFileSync(file, "utf8");
      return fields.reduce((sum, field) => sum + Number(new RegExp(`${field}:\\s*(\\d+)`).exec(status)?.[1] ?? 0), 0);
    });
    return (Math.max(...sizes) * 1024) / 1e6;
  };
  let peak = 0;
  const sample = () => {
    peak = Math.max(peak, megabytes("RssAnon", "RssShmem", "VmSwap"));
  };
  setInterval(sample, 50).unref();
  return (/** @type {string} */ phase, /** @type {number} */ limit) => {
    sample();
    record(`peak memory of the tab, ${phase} (MB)`, limit, peak);
    record(`the same with Chromium's mapped files, ${phase} (MB)`, Infinity, megabytes("VmHWM"));
  };
}

try {
  const { dispatchers } = await call(url, "Cluster/GetStatus", {});
  const nodes = (await call(url, "Nodes/ListNodes", {})).nodes.map(({ name }) => name);
  console.log(`${dispatchers} dispatchers on ${nodes.length} nodes, Chromium ${browser.version()}`);
  for (let i = 0; i < 3; i++) await (await load("overview", "", "[data-headline]", "attention|action|warning")).close();
  for (let i = 0; i < 2; i++) await (await loadMap()).close();
  const page = await loadMap();
  const recordMemory = await sampleMemory();
  recordMemory("loaded", 300);
  for (let i = 1; i <= 10; i++) await move(page, String(i * 9000), nodes);
  const victim = nodes.at(-1) ?? "";
  const expiry = await failOver(page, victim);
  recordMemory("live", 300);
  for (let i = 1; i <= 5; i++) await slide(page, expiry - 10 * i);
  recordMemory("sliding", 300);
  if (process.env.CONSOLE_SCREENSHOTS) await page.screenshot({ path: join(process.env.CONSOLE_SCREENSHOTS, "large.png") });
} finally {
  await browser.close();
  for (const [name, { limit, values }] of results)
    console.log(`${name}: ${values.join(" ")}${limit < Infinity ? `; limit ${limit}` : ""}`);
}
for (const [name, { limit, values }] of results) assert.ok(Math.max(...values) <= limit, `${name} exceeds its limit`);
