// Pause and resume a group, park and resume its shards, and cancel its barrier.

/** @import * as api from "#api" */

import { actionButton } from "./dialog.js";
import { mutation } from "./request.js";

/** The dry run names the barrier that is open now, but a busy group has another by the time that the person confirms. */
const ENDS_BARRIER = "A barrier that is waiting for shards by then is canceled.";

/** @param {api.Group} group */
export function groupActions(group) {
  const { name, status } = group;
  const plan = () => ({
    effect: `Every shard stops. The workers keep running, and own nothing until the group is resumed. ${ENDS_BARRIER}`,
    mutation: mutation("pauseGroup", { name }),
  });
  return [
    status === "GROUP_STATUS_RUNNING" && actionButton({ subject: group, verb: "Pause", title: `Pause group ${name}`, plan }),
    status === "GROUP_STATUS_PAUSED" && resumeGroup(group, name),
  ];
}

/**
 * @param {object} subject
 * @param {string} name
 */
export function resumeGroup(subject, name) {
  const plan = () => ({
    effect: "The group's shards are placed again, with new tokens. Parked shards stay parked.",
    mutation: mutation("resumeGroup", { name }),
  });
  return actionButton({ subject, verb: "Resume", title: `Resume group ${name}`, plan });
}

/**
 * @param {object} subject
 * @param {string} name
 */
export function resumeFailedShards(subject, name) {
  const plan = () => ({
    effect: "Every shard that an error has parked or isolated is placed again. Shards that a user has parked stay parked.",
    mutation: mutation("resumeGroup", { name, failed: true }),
  });
  return actionButton({ subject, verb: "Resume failed shards", title: `Resume the failed shards of group ${name}`, plan });
}

/**
 * @param {object} subject
 * @param {string} group
 * @param {string} shard
 */
export function resumeShard(subject, group, shard) {
  const plan = () => ({
    effect: `Shard ${shard} is placed again with a new token, unless its group is paused. No other shard changes.`,
    mutation: mutation("resumeGroup", { name: group, shards: [shard] }),
  });
  return actionButton({ subject, verb: "Resume", title: `Resume shard ${shard} of group ${group}`, plan });
}

/**
 * @param {api.Shard} shard
 * @param {string} group
 */
export function parkShard(shard, group) {
  const { name } = shard;
  const plan = () => ({
    effect: `Shard ${name} stops, and has no owner until you resume it. Ending a pause of its group does not resume it. ${ENDS_BARRIER}`,
    mutation: mutation("changeShards", { group, park: [name] }),
  });
  return actionButton({ subject: shard, verb: "Park", title: `Park shard ${name} of group ${group}`, plan });
}

/** @param {api.GroupBarrier} barrier An open one. */
export function cancelBarrier(barrier) {
  const { group, name, begun, checkpoint, canceling } = barrier;
  const stop = checkpoint ? "" : " The shard that runs it is stopped first, and the others then continue.";
  const plan = () => ({
    effect: begun
      ? `The action has begun, and may still commit.${stop}`
      : "The shards continue, and the action does not run. Whoever waits for the barrier gets an error.",
    mutation: mutation("cancelBarrier", { group, name, force: begun }),
  });
  const title = `Cancel barrier ${name} of group ${group}`;
  return !canceling && actionButton({ subject: barrier, verb: "Cancel barrier", title, plan }, { class: begun && "critical" });
}
