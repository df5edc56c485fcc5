/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { nodeList, query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { parseToken } from "../lib/format.js";
import { href } from "../lib/route.js";
import { dispatcherLink, entryLink, link, operatorLink, shardLink, titledNodeLink } from "../ui/links.js";
import { pageHeader, section } from "../ui/widgets.js";

/**
 * @param {Params} params
 * @returns {View}
 */
export function searchPage({ q = "" }) {
  /** @param {{ name: string }} object */
  const matches = ({ name }) => name.toLowerCase().includes(q.toLowerCase());
  const nodes = nodeList().data?.nodes.filter(matches) ?? [];
  const changefeeds = query("Changefeeds/ListChangefeeds", { pageSize: 5000 }, Infinity).data?.changefeeds.filter(matches) ?? [];
  const groups = query("Groups/ListGroups", { pageSize: 5000 }, Infinity).data?.groups.filter(matches) ?? [];
  const [, group, shard] = /^([^/]+)\/(.+)$/.exec(q) ?? [];
  const owner = shard && query("Groups/GetOwner", { group, shard }, Infinity).data?.owner;
  const results = [
    owner && shardLink(group ?? "", owner.shard, `Shard ${q}`),
    ...groups.map(({ name }) => link(href("group", { name }), `Group ${name}`)),
    ...(/^\d+$/.test(q) ? [dispatcherLink(q, `Dispatcher ${q}`), entryLink(q, `Log entry ${q}`)] : []),
    ...(/^\d+\.\d+$/.test(q) ? [operatorLink(parseToken(q), `Operator ${q}`)] : []),
    ...nodes.map(({ name }) => titledNodeLink(name)),
    ...changefeeds.map(({ name }) => link(href("changefeed", { name }), `Changefeed ${name}`)),
    link(href("map", { table: q }), `Tables whose name contains “${q}”`),
  ];
  const items = results.map((result) => result && h("li", {}, result));
  return {
    title: "Search",
    body: [pageHeader({ title: `Search for “${q}”` }), section("Results", h("ul", { class: "cards" }, items))],
  };
}
