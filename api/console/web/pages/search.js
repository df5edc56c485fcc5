/** @import * as api from "#api" */
/** @import { Result } from "../data/cache.js" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { nodeList, nodeNoun, query } from "../data/cluster.js";
import { nodesInEvents } from "../data/history.js";
import { h } from "../lib/dom.js";
import { parseToken } from "../lib/format.js";
import { href } from "../lib/route.js";
import { dispatcherLink, entryLink, link, operatorLink, shardLink, titledNodeLink } from "../ui/links.js";
import { note, pageHeader, section } from "../ui/widgets.js";

const WEEK_MS = 7 * 86_400_000;
/** A shard's name alone takes a call for each group. */
const SEARCHED_GROUPS = 50;
const REFRESH_SECONDS = 5;

/**
 * Asks for the shards with exactly this name, which may be written GROUP/SHARD.
 * @param {string} q
 * @param {api.Group[]} groups
 */
function lookUpShards(q, groups) {
  const [, prefix, rest] = /^([^/]+)\/(.+)$/.exec(q) ?? [];
  const qualified = groups.filter(({ name }) => name === prefix).map(({ name }) => ({ group: name, shard: rest ?? "" }));
  const bare = q ? groups.slice(0, SEARCHED_GROUPS).map(({ name }) => ({ group: name, shard: q })) : [];
  return [...qualified, ...bare].map((request) => ({ ...request, result: query("Groups/ListShards", request, REFRESH_SECONDS) }));
}

/**
 * Says why the results may lack a match. A final error, such as a missing permission, hides nothing that the user could open.
 * @param {Result<unknown>[]} sources
 */
function incompleteness(sources) {
  if (sources.some(({ error }) => error && !error.final))
    return "The search is incomplete, because a request has failed. Retrying…";
  return sources.some(({ data, error }) => !data && !error) ? "Searching…" : "";
}

/**
 * @param {Params} params
 * @returns {View}
 */
export function searchPage({ q = "" }) {
  /** @param {{ name: string }} object */
  const matches = ({ name }) => name.toLowerCase().includes(q.toLowerCase());
  const lists = {
    nodes: nodeList(),
    events: nodesInEvents({ last: WEEK_MS }),
    changefeeds: query("Changefeeds/ListChangefeeds", { pageSize: 5000 }, REFRESH_SECONDS),
    groups: query("Groups/ListGroups", { pageSize: 5000 }, REFRESH_SECONDS),
  };
  const nodes = lists.nodes.data?.nodes.filter(matches) ?? [];
  const ended = lists.events.data?.filter((name) => matches({ name }) && !nodes.some((node) => node.name === name)) ?? [];
  const changefeeds = lists.changefeeds.data?.changefeeds ?? [];
  const groups = lists.groups.data?.groups ?? [];
  const shards = lookUpShards(q, groups);
  const replicates = changefeeds.length > 0;
  const results = [
    ...shards
      .filter(({ result }) => result.data?.shards.length)
      .map(({ group, shard }) => shardLink(group, shard, `Shard ${group}/${shard}`)),
    ...groups.filter(matches).map(({ name }) => link(href("group", { name }), `Group ${name}`)),
    ...(/^\d+$/.test(q) ? [replicates && dispatcherLink(q, `Dispatcher ${q}`), entryLink(q, `Log entry ${q}`)] : []),
    ...(/^\d+\.\d+$/.test(q) ? [operatorLink(parseToken(q), `Operator ${q}`)] : []),
    ...nodes.map(({ name }) => titledNodeLink(name)),
    ...ended.map((node) => link(href("events", { node, range: "7d" }), `Events of ${nodeNoun(node)} ${node}`)),
    ...changefeeds.filter(matches).map(({ name }) => link(href("changefeed", { name }), `Changefeed ${name}`)),
    replicates && link(href("map", { table: q }), `Tables whose name contains “${q}”`),
  ].filter(Boolean);
  const items = results.map((result) => h("li", {}, result));
  const incomplete = incompleteness([...Object.values(lists), ...shards.map(({ result }) => result)]);
  const remark = incomplete || (items.length === 0 && "Nothing matches. A shard is found only by its whole name.");
  const content = [
    items.length > 0 && h("ul", { class: "cards" }, items),
    remark && note(remark),
    groups.length > SEARCHED_GROUPS && note(`Only ${SEARCHED_GROUPS} groups were searched for a shard. Search for GROUP/SHARD.`),
  ];
  return { title: "Search", body: [pageHeader({ title: `Search for “${q}”` }), section("Results", content)] };
}
