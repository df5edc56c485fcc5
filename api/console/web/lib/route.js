// The address holds the view: #/PAGE?PARAMETERS. Every view can be bookmarked or pasted into a chat.

import { invalidate } from "./frame.js";

/** @typedef {Record<string, string | undefined>} Params */

/** @returns {{ page: string, params: Params }} */
export function route() {
  const [, page = "", query = ""] = /^#\/([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  return { page, params: Object.fromEntries(new URLSearchParams(query)) };
}

/**
 * @param {string} page
 * @param {Params} [params] Empty values are left out.
 */
export function href(page, params = {}) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) if (value) query.set(name, value);
  return `#/${page}${query.size > 0 ? "?" : ""}${query}`;
}

/**
 * Returns the address of the current view with some parameters changed.
 * @param {Params} changes
 */
export function hrefWith(changes) {
  const { page, params } = route();
  return href(page, { ...params, ...changes });
}

/**
 * Changes parameters without adding to the browser's history.
 * @param {Params} changes
 */
export function setParams(changes) {
  location.replace(hrefWith(changes));
  invalidate();
}
