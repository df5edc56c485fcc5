/** @import * as api from "#api" */
/** @import { Result } from "../data/cache.js" */
/** @import { Params } from "../lib/route.js" */
/** @import { View } from "../ui/widgets.js" */

import { clusterStatus, nodeList, nodeNoun, query } from "../data/cluster.js";
import { nodesInEvents } from "../data/history.js";
import { h } from "../lib/dom.js";
import { parseToken, position } from "../lib/format.js";
import { href } from "../lib/route.js";
import {
  barrierLink,
  dispatcherLink,
  entryLink,
  groupBarrierLink,
  link,
  operatorLink,
  shardLink,
  titledNodeLink,
} from "../ui/links.js";
import { note, pageHeader, section } from "../ui/widgets.js";

const WEEK_MS = 7 * 86_400_000;
/** Shards and barriers take a call for each group. */
const SEARCHED_GROUPS = 50;
const [REFRESH_SECONDS, SHOWN_EACH] = [5, 10];

/**
 * Asks for the shards whose name contains the text, which may be written GROUP/SHARD.
 * @param {string} q
 * @param {api.Group[]} groups
 */
function lookUpShards(q, groups) {
  const [, prefix, rest = ""] = /^([^/]+)\/(.+)$/.exec(q) ?? [];
  const named = groups.filter(({ name }) => name === prefix).map(({ name }) => ({ group: name, part: rest }));
  const bare = q ? groups.slice(0, SEARCHED_GROUPS).map(({ name }) => ({ group: name, part: q })) : [];
  return [...named, ...bare].map(({ group, part }) => {
    const result = query("Groups/ListShards", { group, nameContains: part, pageSize: SHOWN_EACH }, REFRESH_SECONDS);
    const hasMore = Boolean(result.data?.nextPageToken);
    const exact = hasMore ? query("Groups/ListShards", { group, shard: part }, REFRESH_SECONDS).data?.shards : undefined;
    const names = new Set([...(exact ?? []), ...(result.data?.shards ?? [])].map(({ name }) => name));
    return { result, hasMore, links: [...names].map((name) => shardLink(group, name, `Shard ${group}/${name}`)) };
  });
}

/**
 * Finds the barriers of groups by name, and those of changefeeds by position or statement.
 * @param {(text: string) => boolean} matches
 * @param {api.Group[]} groups
 */
function lookUpBarriers(matches, groups) {
  const ofGroups = groups.slice(0, SEARCHED_GROUPS).map(({ name: group }) => {
    const result = query("Groups/ListGroupBarriers", { group }, 2 * REFRESH_SECONDS);
    const found = result.data?.barriers.filter(({ name }) => matches(name)) ?? [];
    return { result, links: found.map((barrier) => groupBarrierLink(barrier, `Barrier ${barrier.name} of group ${group}`)) };
  });
  const ofChangefeeds = [false, true].map((ended) => {
    const result = query("Barriers/ListBarriers", { ended, pageSize: 1000 }, 2 * REFRESH_SECONDS);
    const label = (/** @type {api.Barrier} */ { at, spec }) => `${position(at)} ${spec?.statement ?? ""}`;
    const found = result.data?.barriers.filter((barrier) => matches(label(barrier))) ?? [];
    return {
      result,
      links: found.map((barrier) => barrierLink(barrier, `Barrier of ${barrier.changefeed} at ${label(barrier)}`)),
    };
  });
  return [...ofGroups, ...ofChangefeeds].map(({ result, links }) => ({
    result,
    hasMore: links.length > SHOWN_EACH,
    links: links.slice(0, SHOWN_EACH),
  }));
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
    status: clusterStatus(REFRESH_SECONDS),
    events: nodesInEvents({ last: WEEK_MS }),
    changefeeds: query("Changefeeds/ListChangefeeds", { pageSize: 5000 }, REFRESH_SECONDS),
    groups: query("Groups/ListGroups", { pageSize: 5000 }, REFRESH_SECONDS),
  };
  const nodes = lists.nodes.data?.nodes.filter(matches) ?? [];
  const ended = lists.events.data?.filter((name) => matches({ name }) && !nodes.some((node) => node.name === name)) ?? [];
  const changefeeds = lists.changefeeds.data?.changefeeds ?? [];
  const groups = lists.groups.data?.groups ?? [];
  const shards = lookUpShards(q, groups);
  const barriers = q ? lookUpBarriers((name) => matches({ name }), groups) : [];
  const servers = lists.status.data?.members.filter(({ id }) => matches({ name: id })) ?? [];
  const replicates = changefeeds.length > 0;
  const results = [
    ...shards.flatMap(({ links }) => links),
    ...groups.filter(matches).map(({ name }) => link(href("group", { name }), `Group ${name}`)),
    ...servers.map(({ id }) => link(href("cluster", { server: id }), `Server ${id}`)),
    ...nodes.map(({ name }) => titledNodeLink(name)),
    ...ended.map((node) => link(href("events", { node, range: "7d" }), `Events of ${nodeNoun(node)} ${node}`)),
    ...changefeeds.filter(matches).map(({ name }) => link(href("changefeed", { name }), `Changefeed ${name}`)),
    ...barriers.flatMap(({ links }) => links),
    // These may not exist.
    ...(/^\d+$/.test(q)
      ? [replicates && dispatcherLink(q, `Look up dispatcher ${q}`), entryLink(q, `Look up log entry ${q}`)]
      : []),
    ...(/^\d+\.\d+$/.test(q) ? [operatorLink(parseToken(q), `Look up operator ${q}`)] : []),
    replicates && link(href("map", { table: q }), `Tables whose name contains “${q}”`),
  ].filter((result) => typeof result === "object");
  const items = results.map((result) => h("li", { key: result.props.href }, result));
  const incomplete = incompleteness([...Object.values(lists), ...[...shards, ...barriers].map(({ result }) => result)]);
  const remark = incomplete || (items.length === 0 && "Nothing matches.");
  const content = [
    items.length > 0 && h("ul", { class: "cards" }, items),
    remark && note(remark),
    [...shards, ...barriers].some(({ hasMore }) => hasMore) && note("More shards or barriers match. Enter more of the name."),
    groups.length > SEARCHED_GROUPS &&
      note(`Only ${SEARCHED_GROUPS} groups were searched for shards and barriers. Search for GROUP/SHARD.`),
  ];
  return { title: "Search", body: [pageHeader({ title: `Search for “${q}”` }), section("Results", content)] };
}
