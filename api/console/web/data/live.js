// Keeps the current ownership up to date: list once, then watch.

/** @import * as api from "#api" */
/** @import { Result } from "./cache.js" */

import { invalidate, sleep } from "../lib/frame.js";
import { asApiError, watch } from "./client.js";
import { Ownership } from "./ownership.js";

const RETRY_MS = 1000;

/** @type {Result<Ownership>} */
export const live = {};
/** @type {AbortController | undefined} */
let following;

/**
 * Starts or stops the watch. A browser allows six connections to a server over all tabs, so only a visible map may hold one.
 * @param {boolean} wanted
 */
export function followOwnership(wanted) {
  if (wanted && !following) {
    following = new AbortController();
    follow(following.signal);
  } else if (!wanted) {
    following?.abort();
    following = undefined;
  }
}

/** @param {AbortSignal} signal */
async function follow(signal) {
  // After a pause of unknown length, listing again is faster than replaying the missed changes.
  let mustList = true;
  while (!signal.aborted) {
    try {
      if (mustList || !live.data) {
        const listed = await Ownership.list({});
        if (signal.aborted) return;
        live.data = listed;
        mustList = false;
        invalidate();
      }
      await applyChanges(live.data, signal);
    } catch (error) {
      if (signal.aborted) return;
      const failure = asApiError(error);
      mustList ||= failure.final;
      if (failure.reason !== "WATCH_EXPIRED") live.error = failure;
      invalidate();
      await sleep(RETRY_MS);
    }
  }
}

/**
 * @param {Ownership} ownership
 * @param {AbortSignal} signal
 */
async function applyChanges(ownership, signal) {
  /** @type {api.Input<api.WatchRequest>} */
  const request = {
    afterIndex: String(ownership.index),
    generation: ownership.generation,
    filter: { kinds: ["OBJECT_KIND_NODE", "OBJECT_KIND_DISPATCHER"], includeGroups: true },
    allowStale: true,
    compact: true,
  };
  /** @type {api.Change[][]} */
  let held = [];
  for await (const response of watch(request, signal)) {
    held.push(response.changes);
    if (response.fragment) continue;
    ownership.apply(held.flat(), Number(response.index));
    held = [];
    live.error = undefined;
    invalidate();
  }
}
