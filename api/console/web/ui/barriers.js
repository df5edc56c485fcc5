// The tables of barriers that several pages show.

/** @import * as api from "#api" */

import { h } from "../lib/dom.js";
import { capitalize, count, nonzero, position } from "../lib/format.js";
import { moment } from "../lib/time.js";
import { barrierLink, groupBarrierLink, ownerLink, shardLink } from "./links.js";
import { barrierKind, barrierState, groupBarrierState } from "./status.js";
import { note, table } from "./widgets.js";

/** @param {{ openedUnixMs: string }} barrier */
export const opened = ({ openedUnixMs }) => nonzero(openedUnixMs) && h("span", { class: "nowrap" }, moment(openedUnixMs));

/** @param {api.Barrier[]} barriers */
export const barrierTable = (barriers) =>
  table(barriers, {
    key: (barrier) => `${barrier.run} ${position(barrier.at)}`,
    empty: "None is in progress or retained.",
    columns: [
      { label: "Position", cell: (barrier) => barrierLink(barrier) },
      { label: "Opened", cell: opened },
      { label: "State", cell: barrierState },
      { label: "Statement", wide: true, cell: (barrier) => h("code", {}, barrier.spec?.statement || barrierKind(barrier)) },
    ],
  });

/** @param {api.GroupBarrier[]} barriers */
export const groupBarrierTable = (barriers) =>
  table(barriers, {
    key: ({ number }) => number,
    empty: "The group has had no barrier.",
    columns: [
      { label: "Barrier", cell: (barrier) => groupBarrierLink(barrier) },
      { label: "Opened", cell: opened },
      { label: "State", cell: groupBarrierState },
      {
        label: "Detail",
        wide: true,
        cell: ({ cancelCause, lastActor }) =>
          capitalize(cancelCause) || (lastActor?.node && ["Action on ", ownerLink(lastActor.node)]),
      },
    ],
  });

/** @param {api.GroupBarrier} barrier */
export function missingShards({ group, missing, shards, arrived }) {
  const rest = shards - arrived - missing.length;
  const rows = table(missing, {
    key: ({ shard }) => shard,
    empty: "Every shard has arrived.",
    columns: [
      { label: "Not arrived", cell: ({ shard }) => shardLink(group, shard) },
      { label: "Worker", cell: ({ node }) => ownerLink(node) },
      { label: "Why", wide: true, cell: ({ detail }) => detail },
    ],
  });
  return (
    missing.length > 0 && [rows, rest > 0 && note(`Shards with a problem come first. ${count(rest)} more have not arrived.`)]
  );
}
