// Pause and resume a group.

/** @import * as api from "#api" */

import { actionButton } from "./dialog.js";
import { mutation } from "./request.js";

/** @param {api.Group} group */
export function groupActions({ name, status, parked }) {
  const pause = () => ({
    effect: "Every shard stops. The workers keep running, and own nothing until the group is resumed.",
    mutation: mutation("pauseGroup", { name }),
  });
  const resumable = status === "GROUP_STATUS_PAUSED" || parked > 0;
  return [
    status === "GROUP_STATUS_RUNNING" && actionButton({ verb: "Pause", title: `Pause group ${name}`, plan: pause }),
    resumable && resumeGroup(name),
  ];
}

/** @param {string} name */
export function resumeGroup(name) {
  const plan = () => ({
    effect: "Paused and parked shards are placed again, with new tokens.",
    mutation: mutation("resumeGroup", { name }),
  });
  return actionButton({ verb: "Resume", title: `Resume group ${name}`, plan });
}
