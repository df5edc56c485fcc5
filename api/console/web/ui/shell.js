// What surrounds every page: navigation, search, theme and the state of the connection.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */

import { clusterStatus, nodeList, serverStatus } from "../data/cluster.js";
import { h, inputValue } from "../lib/dom.js";
import { capitalize, clockTime } from "../lib/format.js";
import { href, route } from "../lib/route.js";
import { icon } from "./icons.js";
import { button } from "./widgets.js";

/** @type {{ label: string, symbol: Parameters<typeof icon>[0], pages: string[] }[]} A tab leads to the first of its pages. */
const TABS = [
  { label: "Overview", symbol: "pulse", pages: [""] },
  { label: "Groups", symbol: "grid", pages: ["groups", "group", "shard"] },
  { label: "Replication", symbol: "flow", pages: ["changefeeds", "changefeed", "create", "barrier", "barriers"] },
  { label: "Events", symbol: "clock", pages: ["events", "log", "entry"] },
  { label: "Ownership", symbol: "spans", pages: ["map", "dispatcher", "operator"] },
  { label: "Cluster", symbol: "servers", pages: ["cluster", "node"] },
];

/** Browsers that block site data throw on any use of localStorage. The theme then lasts until the next reload. */
function storage() {
  try {
    return localStorage;
  } catch {
    return undefined;
  }
}

export function applyTheme(theme = storage()?.getItem("theme") ?? "system") {
  document.documentElement.dataset.theme = theme;
  storage()?.setItem("theme", theme);
  dispatchEvent(new Event("resize")); // repaints the canvas
}

/** @param {SubmitEvent} event */
function search(event) {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.target);
  const q = String(new FormData(form).get("q")).trim();
  if (q) location.hash = href("search", { q });
  form.reset();
}

/** @param {string} page */
export function sidebar(page) {
  const server = serverStatus().data;
  const shown = page.startsWith("barrier") && route().params.group ? "group" : page;
  const tabs = TABS.map(({ label, symbol, pages }) =>
    h("a", { href: href(pages[0] ?? ""), "aria-current": pages.includes(shown) && "page" }, icon(symbol), label),
  );
  const themes = ["system", "light", "dark"].map((theme) => h("option", { value: theme }, `${capitalize(theme)} theme`));
  const onchange = (/** @type {Event} */ event) => applyTheme(inputValue(event));
  return h(
    "header",
    { class: "sidebar" },
    button("Skip to content", () => document.querySelector("main")?.focus(), { class: "skip" }),
    h("strong", { class: "brand" }, "Weir"),
    h(
      "form",
      { role: "search", onsubmit: search },
      h("input", { type: "search", name: "q", id: "search", "aria-label": "Search", placeholder: "Search" }),
    ),
    h("nav", { "aria-label": "Main" }, tabs),
    h("select", { "aria-label": "Theme", value: document.documentElement.dataset.theme, onchange }, themes),
    h("p", {}, server && `Cluster ${server.cluster.slice(0, 8)} · ${server.header?.server}`),
  );
}

/**
 * Links to the current view in a server's console, if the browser can be expected to reach that.
 * @param {api.Member} member
 */
export function consoleLink({ id, address, httpAddress }) {
  const [, bound, port] = /^(.+):(\d+)$/.exec(httpAddress) ?? [];
  const isLoopback = (/** @type {string} */ host) => /^(127\.|localhost$|\[::1\]$)/.test(host);
  if (!bound || (isLoopback(bound) && !isLoopback(location.hostname))) return undefined;
  const host = bound === "0.0.0.0" || bound === "[::]" ? address.replace(/:\d+$/, "") : bound;
  return h("a", { href: `${location.protocol}//${host}:${port}/${location.hash}` }, id);
}

/** @returns {[title: string, text: Child] | undefined} */
function connectionProblem() {
  const { data, error } = serverStatus();
  const nodes = nodeList();
  // The addresses are needed once the server is gone, so every page keeps them.
  const others = clusterStatus(30).data?.members.filter(({ id }) => id !== data?.header?.server) ?? [];
  const denied = [error, nodes.error].find((failure) => failure?.reason === "PERMISSION_DENIED");
  if (denied) return ["Permission denied.", `The console needs a reader or operator certificate: ${denied.message}`];
  if (error) {
    const shown = data ? ` This page shows the state at ${clockTime(data.receivedAt)}.` : "";
    const links = others
      .map(consoleLink)
      .filter(Boolean)
      .map((link, i) => [i > 0 ? " or " : ": ", link]);
    return ["Connection lost.", [`Retrying.${shown} If the server stays down, open the console on another server`, links, "."]];
  }
  if (data && (!data.inContact || nodes.data?.header?.stale)) {
    const text = `Server ${data.header?.server} cannot reach a leader, so this page may be out of date, and actions fail.`;
    return ["No leader.", [text, " Work runs only while the cluster has a leader."]];
  }
  return undefined;
}

export function banner() {
  const problem = connectionProblem();
  return h("div", { role: "alert" }, problem && h("p", { class: "banner" }, h("strong", {}, problem[0]), " ", problem[1]));
}
