// Pause and resume a group, and park and resume its shards. Each request carries the log index of the state that the page showed
// when its dialog opened, so that it cannot undo what another user has done since.

/** @import * as api from "#api" */

import { actionButton } from "./dialog.js";
import { mutation } from "./request.js";

/**
 * @param {api.Group} group
 * @param {string | undefined} seenIndex
 */
export function groupActions({ name, status }, seenIndex) {
  const pause = () => ({
    effect: "Every shard stops. The workers keep running, and own nothing until the group is resumed.",
    mutation: mutation("pauseGroup", { name, seenIndex }),
  });
  return [
    status === "GROUP_STATUS_RUNNING" && actionButton({ verb: "Pause", title: `Pause group ${name}`, plan: pause }),
    status === "GROUP_STATUS_PAUSED" && resumeGroup(name, seenIndex),
  ];
}

/**
 * @param {string} name
 * @param {string | undefined} seenIndex
 */
export function resumeGroup(name, seenIndex) {
  const plan = () => ({
    effect: "The group's shards are placed again, with new tokens. Parked shards stay parked.",
    mutation: mutation("resumeGroup", { name, seenIndex }),
  });
  return actionButton({ verb: "Resume", title: `Resume group ${name}`, plan });
}

/**
 * @param {string} name
 * @param {string | undefined} seenIndex
 */
export function resumeFailedShards(name, seenIndex) {
  const plan = () => ({
    effect: "Every shard that an error has parked or isolated is placed again. Shards that a user has parked stay parked.",
    mutation: mutation("resumeGroup", { name, failed: true, seenIndex }),
  });
  return actionButton({ verb: "Resume failed shards", title: `Resume the failed shards of group ${name}`, plan });
}

/**
 * @param {string} group
 * @param {string} shard
 * @param {string | undefined} seenIndex
 */
export function resumeShard(group, shard, seenIndex) {
  const plan = () => ({
    effect: `Shard ${shard} is placed again with a new token, unless its group is paused. No other shard changes.`,
    mutation: mutation("resumeGroup", { name: group, shards: [shard], seenIndex }),
  });
  return actionButton({ verb: "Resume", title: `Resume shard ${shard}`, context: `Group ${group}`, plan });
}

/**
 * @param {string} group
 * @param {string} shard
 * @param {string | undefined} seenIndex
 */
export function parkShard(group, shard, seenIndex) {
  const plan = () => ({
    effect: `Shard ${shard} stops, and has no owner until you resume it. Ending a pause of its group does not resume it.`,
    mutation: mutation("changeShards", { group, park: [shard], seenIndex }),
  });
  return actionButton({ verb: "Park", title: `Park shard ${shard}`, context: `Group ${group}`, plan });
}
