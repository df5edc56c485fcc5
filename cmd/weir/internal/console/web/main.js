// Renders the page that the address names. docs/console.md describes the structure.

/** @import { Params } from "./lib/route.js" */
/** @import { View } from "./ui/widgets.js" */

import { actionDialog, closeAction, showActionDialog } from "./actions/dialog.js";
import { dropUnused, startPolling } from "./data/cache.js";
import { nodeList } from "./data/cluster.js";
import { followOwnership } from "./data/live.js";
import { h, patch } from "./lib/dom.js";
import { invalidate, startRendering } from "./lib/frame.js";
import { route } from "./lib/route.js";
import { mapPage } from "./map/page.js";
import { barrierPage } from "./pages/barrier.js";
import { changefeedPage } from "./pages/changefeed.js";
import { dispatcherPage } from "./pages/dispatcher.js";
import { groupPage } from "./pages/group.js";
import { entryPage, logPage } from "./pages/log.js";
import { nodePage } from "./pages/node.js";
import { operatorPage } from "./pages/operator.js";
import { overviewPage } from "./pages/overview.js";
import { searchPage } from "./pages/search.js";
import { assignStyles } from "./ui/owners.js";
import { applyTheme, banner, topBar } from "./ui/shell.js";
import { pageHeader } from "./ui/widgets.js";

/** @type {Map<string, (params: Params) => View>} */
const pages = new Map([
  ["", overviewPage],
  ["map", mapPage],
  ["log", logPage],
  ["entry", entryPage],
  ["dispatcher", dispatcherPage],
  ["operator", operatorPage],
  ["barrier", barrierPage],
  ["node", nodePage],
  ["changefeed", changefeedPage],
  ["group", groupPage],
  ["search", searchPage],
]);

/** @returns {View} */
const notFound = () => ({ title: "Not found", body: pageHeader({ title: "Page not found", summary: "Check the address." }) });

/** @type {string | undefined} */
let shown;

function render() {
  const { page, params } = route();
  // The map's parameters are its controls. On other pages, other parameters mean another page.
  const key = page === "map" ? page : location.hash;
  const navigated = shown !== undefined && shown !== key;
  shown = key;
  if (navigated) closeAction();
  assignStyles(nodeList().data?.nodes ?? []);
  followOwnership(page === "map" && !document.hidden);

  const view = (pages.get(page) ?? notFound)(params);
  const main = h("main", { key, tabindex: -1, class: page === "map" ? "map-page" : "page" }, view.body);
  patch(document.body, [topBar(page), banner(), main, actionDialog()]);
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
