// What surrounds every page: navigation, search, theme and the state of the connection.

/** @import { Child } from "../lib/dom.js" */

import { nodeList, serverStatus } from "../data/cluster.js";
import { h, inputValue } from "../lib/dom.js";
import { clockTime } from "../lib/format.js";
import { href } from "../lib/route.js";
import { button } from "./widgets.js";

const TABS = { "": "Overview", map: "Ownership", log: "Log" };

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
export function topBar(page) {
  const server = serverStatus().data;
  const tabs = Object.entries(TABS).map(([name, label]) =>
    h("a", { href: href(name), "aria-current": name === page && "page" }, label),
  );
  const themes = ["system", "light", "dark"].map((theme) => h("option", { value: theme }, `Theme: ${theme}`));
  const onchange = (/** @type {Event} */ event) => applyTheme(inputValue(event));
  return h(
    "header",
    { class: "top-bar" },
    button("Skip to content", () => document.querySelector("main")?.focus(), { class: "skip" }),
    h("strong", {}, "Weir"),
    h(
      "code",
      { class: "cluster", title: "Cluster id and the server that serves this page" },
      server && `${server.cluster.slice(0, 8)} · ${server.header?.server}`,
    ),
    h("nav", { "aria-label": "Main" }, tabs),
    h(
      "form",
      { role: "search", onsubmit: search },
      h("input", { type: "search", name: "q", id: "search", "aria-label": "Search", placeholder: "Search (press /)" }),
    ),
    h("select", { "aria-label": "Theme", value: document.documentElement.dataset.theme, onchange }, themes),
  );
}

/** @returns {[title: string, text: Child] | undefined} */
function connectionProblem() {
  const { data, error } = serverStatus();
  const nodes = nodeList();
  const denied = [error, nodes.error].find((failure) => failure?.reason === "PERMISSION_DENIED");
  if (denied) return ["Permission denied.", `The console needs a reader or operator certificate: ${denied.message}`];
  if (error) {
    const shown = data ? ` This page shows the state at ${clockTime(data.receivedAt)}.` : "";
    return ["Connection lost.", `Retrying.${shown} If the server stays down, open the console on another server.`];
  }
  if (data && (!data.inContact || nodes.data?.header?.stale)) {
    const text = `Server ${data.header?.server} cannot reach a leader, so this page shows its local state and actions fail.`;
    return ["No leader.", [text, " If this persists, restore a majority of the servers."]];
  }
  return undefined;
}

export function banner() {
  const problem = connectionProblem();
  return h("div", { role: "alert" }, problem && h("p", { class: "banner" }, h("strong", {}, problem[0]), " ", problem[1]));
}
