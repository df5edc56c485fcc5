// Views name the data that they need while they render. The cache loads it, refreshes it while it is in use, and drops it
// afterwards. Each value fails on its own, so one bad call cannot blank a page.

/** @import { ApiError } from "./client.js" */

import { invalidate } from "../lib/frame.js";
import { asApiError } from "./client.js";

/**
 * If a result has both a value and an error, the value is the last one that could be loaded.
 * @template T
 * @typedef {{ data?: T, error?: ApiError }} Result
 */
/** @typedef {Result<unknown> & { load: (previous: never) => Promise<unknown>, period: number, busy: boolean, used: boolean }} Slot */

/** @type {Map<string, Slot>} */
const slots = new Map();
let seconds = 0;

/**
 * @template T
 * @param {unknown} identity Equal JSON means the same value.
 * @param {(previous: T | undefined) => Promise<T>} load
 * @param {number} period Seconds between refreshes; Infinity for a value that never changes.
 * @returns {Result<T>}
 */
export function cached(identity, load, period = 1) {
  const key = JSON.stringify(identity);
  let slot = slots.get(key);
  if (!slot) {
    slot = { load, period, busy: false, used: true };
    slots.set(key, slot);
    refresh(slot);
  }
  slot.period = slot.used ? Math.min(slot.period, period) : period; // the most demanding view decides
  slot.used = true;
  return /** @type {Result<T>} */ (slot);
}

/** @param {Slot} slot */
async function refresh(slot) {
  if (slot.busy) return;
  slot.busy = true;
  try {
    slot.data = await slot.load(/** @type {never} */ (slot.data));
    slot.error = undefined;
  } catch (error) {
    slot.error = asApiError(error);
    if (slot.error.final) slot.data = undefined;
  }
  slot.busy = false;
  invalidate();
}

/** Drops the values that no view has named since the previous call. */
export function dropUnused() {
  for (const [key, slot] of slots) {
    if (!slot.used) slots.delete(key);
    slot.used = false;
  }
}

/** Refreshes at once, to show the effect of an action. */
export function refreshAll() {
  for (const slot of slots.values()) if (slot.period < Infinity) refresh(slot);
}

/** Uses one timer for all values, because concurrent linearizable reads share one quorum check. */
export function startPolling() {
  setInterval(() => {
    if (document.hidden) return;
    seconds++;
    for (const slot of slots.values()) {
      if (seconds % slot.period === 0 || (slot.error && !slot.error.final)) refresh(slot);
    }
    invalidate();
  }, 1000);
}

/**
 * Returns the result of a call that is neither refreshed nor retried. A call that makes an agent log in to a database must
 * not repeat by itself, because failed logins can lock the account.
 * @template T
 * @param {Promise<T>} pending
 */
export function callOnce(pending) {
  const slot = { load: () => pending, period: Infinity, busy: false, used: false };
  refresh(slot);
  return /** @type {Result<T>} */ (slot);
}
