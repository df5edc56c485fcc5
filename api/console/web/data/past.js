// Loads the ownership at earlier log indexes.

/** @import { Result } from "./cache.js" */

import { invalidate } from "../lib/frame.js";
import { asApiError } from "./client.js";
import { live } from "./live.js";
import { Ownership } from "./ownership.js";

const RETRY_MS = 2000;

/** @type {Result<Ownership> & { at?: string }} */
let shown = {};
let loading = false;
let retryAt = Infinity;

/**
 * Returns the ownership at an index, or the previous result while that loads. The server replays its log for each request,
 * so a dragged slider sends one at a time and skips the positions in between.
 * @param {string} at
 */
export function ownershipAt(at) {
  if (!loading && (shown.at !== at || Date.now() > retryAt)) load(at);
  return shown;
}

/** Frees the memory of the earlier state. */
export function forgetPast() {
  shown = {};
}

/** @param {string} at */
async function load(at) {
  loading = true;
  retryAt = Infinity;
  try {
    const data = await Ownership.list({ atIndex: at }, live.data);
    if (shown.data) data.markChangesSince(shown.data);
    shown = { at, data };
  } catch (error) {
    shown = { at, error: asApiError(error) };
    if (!shown.error?.final) retryAt = Date.now() + RETRY_MS;
  }
  loading = false;
  invalidate();
}
