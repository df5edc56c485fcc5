// Links to the pages of objects. Names are isolated with <bdi>, so that right-to-left text cannot reorder its surroundings.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */

import { nodeNoun } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { capitalize, nonzero, position, token } from "../lib/format.js";
import { href } from "../lib/route.js";
import { chip } from "./owners.js";

/**
 * @param {string} address
 * @param {Child} label
 */
export const link = (address, label) => h("a", { href: address }, h("bdi", {}, label));

/** @param {string} name */
export const nodeLink = (name) => link(href("node", { name }), name);

/** @param {string} name */
export const titledNodeLink = (name) => link(href("node", { name }), `${capitalize(nodeNoun(name))} ${name}`);

/** @param {string} name Empty if there is no owner. */
export const ownerLink = (name) => (name ? h("span", { class: "owner" }, chip(name), nodeLink(name)) : "none");

/** @param {string} name */
export const changefeedLink = (name) => link(href("changefeed", { name }), name);

/** @param {string} name */
export const groupLink = (name) => link(href("group", { name }), name);

/**
 * @param {string} group
 * @param {string} name
 */
export const shardLink = (group, name, label = name) => link(href("shard", { group, name }), label);

/**
 * Links to the changefeed or the group of a dispatcher, operator or table.
 * @param {{ changefeed: string, shard: boolean }} work
 */
export const workLink = ({ changefeed, shard }) => (shard ? groupLink(changefeed) : changefeedLink(changefeed));

/** @param {string} id */
export const dispatcherLink = (id, label = id) => link(href("dispatcher", { id }), label);

/**
 * @param {string} id
 * @param {string} [label]
 */
export const operatorLink = (id, label) => (nonzero(id) ? link(href("operator", { id: token(id) }), label ?? token(id)) : "none");

/**
 * @param {{ changefeed: string, run?: string, at?: api.Position }} barrier
 * @param {string} [label]
 */
export const barrierLink = ({ changefeed, run, at }, label = position(at)) =>
  link(href("barrier", { changefeed, run, at: position(at) }), label);

/** @param {{ group: string, name: string, number: string }} barrier */
export const groupBarrierHref = ({ group, name, number }) => href("barrier", { group, name, number });

/** @param {{ group: string, name: string, number: string }} barrier */
export const groupBarrierLink = (barrier, label = barrier.name) => link(groupBarrierHref(barrier), label);

/** @param {string} index */
export const entryLink = (index, label = `entry ${index}`) => (nonzero(index) ? link(href("entry", { index }), label) : "");

/**
 * @param {Child[]} items
 * @returns {Child[]}
 */
export const commas = (items) => items.map((item, i) => [i > 0 && ", ", item]);
