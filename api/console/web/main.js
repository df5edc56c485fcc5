// Renders the page that the address names. docs/operate/console.md describes the structure.

/** @import { Params } from "./lib/route.js" */
/** @import { View } from "./ui/widgets.js" */

import { actionDialog, closeAction, forgetOffers, showActionDialog } from "./actions/dialog.js";
import { dropUnused, startPolling } from "./data/cache.js";
import { nodeList } from "./data/cluster.js";
import { followOwnership } from "./data/live.js";
import { h } from "./lib/dom.js";
import { invalidate, startRendering } from "./lib/frame.js";
import { route } from "./lib/route.js";
import { render as patch } from "./preact/preact.mjs";
import { assignStyles } from "./ui/owners.js";
import { applyTheme, banner, sidebar } from "./ui/shell.js";
import { pageHeader } from "./ui/widgets.js";

/** @typedef {(params: Params) => View} Page */

/** @type {Map<string, () => Promise<Page>>} */
const loaders = new Map([
  ["", async () => (await import("./pages/overview.js")).overviewPage],
  ["map", async () => (await import("./map/page.js")).mapPage],
  ["entry", async () => (await import("./pages/log.js")).entryPage],
  ["log", async () => (await import("./pages/log.js")).logPage],
  ["changefeeds", async () => (await import("./pages/changefeeds.js")).changefeedsPage],
  ["changefeed", async () => (await import("./pages/changefeed.js")).changefeedPage],
  ["create", async () => (await import("./pages/create.js")).createPage],
  ["groups", async () => (await import("./pages/groups.js")).groupsPage],
  ["group", async () => (await import("./pages/group.js")).groupPage],
  ["shard", async () => (await import("./pages/shard.js")).shardPage],
  ["events", async () => (await import("./pages/events.js")).eventsPage],
  ["cluster", async () => (await import("./pages/cluster.js")).clusterPage],
  ["node", async () => (await import("./pages/node.js")).nodePage],
  ["dispatcher", async () => (await import("./pages/dispatcher.js")).dispatcherPage],
  ["operator", async () => (await import("./pages/operator.js")).operatorPage],
  ["barrier", async () => (await import("./pages/barrier.js")).barrierPage],
  ["barriers", async () => (await import("./pages/barriers.js")).barriersPage],
  ["search", async () => (await import("./pages/search.js")).searchPage],
]);
/** @type {Map<string, Page>} */
const pages = new Map();
/** The requested page loads first. The others follow soon, so that an outage or upgrade of the server cannot break them. */
const PRELOAD_MS = 3000;
/** These parameters adjust a page. Any other one names another page, which starts at the top and closes the dialog. */
const CONTROLS = ["sort", "filter", "state", "offset", "range", "since", "until"];

/** @type {(title: string, summary: string) => Page} */
const notice = (title, summary) => () => ({ title, body: pageHeader({ title, summary }) });
/** @type {Page} */
const blank = () => ({ title: "Loading", body: undefined });

/** @param {string} name */
function pageNamed(name) {
  const load = loaders.get(name);
  if (load && !pages.has(name)) {
    pages.set(name, blank);
    load()
      .catch((error) => notice("The page could not be loaded", `Reload it once the server responds. ${error}`))
      .then((page) => pages.set(name, page))
      .then(invalidate);
  }
  return pages.get(name) ?? notice("Page not found", "Check the address.");
}

/** @type {string | undefined} */
let shown;

function render() {
  const { page, params } = route();
  const identity = Object.entries(params).filter(([name]) => !CONTROLS.includes(name));
  const key = page === "map" || page === "events" ? page : JSON.stringify([page, identity]);
  const navigated = shown !== undefined && shown !== key;
  shown = key;
  if (navigated) closeAction();
  assignStyles(nodeList().data?.nodes);
  followOwnership(page === "map" && !document.hidden);

  forgetOffers();
  const view = pageNamed(page)(params);
  const main = h("main", { key, tabindex: -1, class: page === "map" ? "map-page" : "page" }, view.body);
  patch([sidebar(page), h("div", { class: "content" }, banner(), main), actionDialog()], document.body);
  dropUnused();
  document.title = `${view.title} · Weir`;
  view.afterRender?.();
  showActionDialog();
  if (navigated) {
    document.querySelector("main")?.focus();
    scrollTo(0, 0);
  }
}

addEventListener("hashchange", invalidate);
addEventListener("resize", invalidate);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", invalidate);
document.addEventListener("visibilitychange", render); // a hidden tab gets no animation frames
addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target instanceof HTMLInputElement) return;
  event.preventDefault();
  document.getElementById("search")?.focus();
});
applyTheme();
startPolling();
startRendering(render);
setTimeout(() => [...loaders.keys()].map(pageNamed), PRELOAD_MS);
