// Turns the changes and rejections of a log entry into sentences.

/** @import * as api from "#api" */
/** @import { Child } from "../lib/dom.js" */
/** @import { Tone } from "./widgets.js" */
/**
 * Many sentences with the same noun and predicate collapse into one.
 * @typedef {{ noun: string, subject: Child, predicate: string, detail?: Child, tone?: Tone }} Sentence
 */

import { query } from "../data/cluster.js";
import { h } from "../lib/dom.js";
import { count, qualified, word } from "../lib/format.js";
import { parseStored } from "../lib/stored.js";
import { changefeedLink, dispatcherLink, groupLink, nodeLink, shardLink } from "./links.js";
import { barrierTitle, operatorTitle } from "./status.js";

const COLLAPSE_FROM = 3;

/** @param {string} message The next step of a past error is left out, because it may no longer apply. */
const brief = (message) => parseStored(message).problem;

/** @param {string} by */
const requester = (by) => by && ` by ${by}`;

/**
 * @param {api.Node} node
 * @param {api.LogEntry} entry
 * @returns {Pick<Sentence, "predicate" | "detail" | "tone">}
 */
function nodeEvent(node, { index, commands }) {
  if (node.registeredAt === index) return { predicate: "registered" };
  if (node.drain?.since === index) return { predicate: "started draining", detail: `, requested${requester(node.drain.by)}` };
  if (node.drain?.confirmedAt === index) return { predicate: "finished draining" };
  if (node.endedAt === index) {
    if (node.status === "NODE_STATUS_GONE") return { predicate: "shut down" };
    return { predicate: word(node.status), tone: "warning" };
  }
  if (commands.some(({ kind }) => kind === "clear-drain")) return { predicate: "stopped draining" };
  if (node.status !== "NODE_STATUS_FENCED") return { predicate: "changed" };
  return { predicate: "fenced", detail: node.fenceWhy && `: ${node.fenceWhy}`, tone: "warning" };
}

/**
 * @param {api.Changefeed} changefeed
 * @param {string} index
 * @returns {Pick<Sentence, "predicate" | "detail" | "tone">}
 */
function changefeedEvent({ status, statusAt, statusBy, reason }, index) {
  if (statusAt !== index) return { predicate: "changed" };
  if (status === "CHANGEFEED_STATUS_FAILED") return { predicate: "failed", detail: `: ${reason}`, tone: "critical" };
  return { predicate: `set to ${word(status)}`, detail: requester(statusBy) };
}

/**
 * @param {api.Operator} operator
 * @param {string} index
 * @returns {Pick<Sentence, "predicate" | "detail" | "tone">}
 */
function operatorEvent({ result, reason, detail, since, stuckAt, by, aborting, moved }, index) {
  if (result === "OPERATOR_RESULT_FAILED")
    return { predicate: "failed", detail: `: ${brief(detail) || reason}`, tone: "warning" };
  if (result !== "OPERATOR_RESULT_UNSPECIFIED") return { predicate: word(result) };
  if (since === index) return { predicate: "admitted", detail: `, requested${requester(by)}` };
  if (stuckAt === index) return { predicate: "stuck", tone: "critical" };
  if (aborting) return { predicate: "aborting" };
  return { predicate: moved ? "handed over" : "advanced" };
}

/** @param {api.Dispatcher} dispatcher */
function dispatcherSubject({ id, shard, changefeed, schema, table }) {
  if (shard) return { noun: "shards", subject: ["Shard ", shardLink(changefeed, table, `${changefeed}/${table}`)] };
  return {
    noun: "dispatchers",
    subject: ["Dispatcher ", dispatcherLink(id), table && [" (", h("bdi", {}, qualified({ schema, name: table })), ")"]],
  };
}

/**
 * Only the dispatcher's history has the error that ended a placement. That takes a call, so a large entry goes without it.
 * @param {api.Dispatcher} dispatcher
 * @param {string} node
 * @param {api.LogEntry} entry
 * @returns {Pick<Sentence, "predicate" | "detail" | "tone">}
 */
function releaseEvent({ id, failures }, node, { index, changeCount }) {
  const history = failures > 0 && changeCount < 2 * COLLAPSE_FROM ? query("Dispatchers/GetHistory", { dispatcher: id }, 10) : {};
  const record = history.data?.records.find(({ endedAt }) => endedAt === index);
  return {
    predicate: `released by ${node}`,
    detail: record && `: ${brief(record.detail) || record.reason}`,
    tone: record && "warning",
  };
}

/**
 * @param {api.Change} change
 * @param {api.LogEntry} entry
 * @returns {Sentence}
 */
export function describeChange(change, entry) {
  const { type, member, node, changefeed, group, dispatcher, operator, barrier, previousNode } = change;
  const lifecycle = type !== "CHANGE_TYPE_UPDATED" && { predicate: type === "CHANGE_TYPE_CREATED" ? "created" : "removed" };
  if (node) {
    const event = type === "CHANGE_TYPE_DELETED" ? { predicate: "removed" } : nodeEvent(node, entry);
    return { noun: node.group ? "workers" : "nodes", subject: [node.group ? "Worker " : "Node ", nodeLink(node.name)], ...event };
  }
  if (changefeed) {
    const event = lifecycle || changefeedEvent(changefeed, entry.index);
    return { noun: "changefeeds", subject: ["Changefeed ", changefeedLink(changefeed.name)], ...event };
  }
  if (group) {
    const event = lifecycle || { predicate: `changed, now ${word(group.status)}` };
    return { noun: "groups", subject: ["Group ", groupLink(group.name)], ...event };
  }
  if (operator)
    return {
      noun: `${word(operator.kind)} operators`,
      subject: operatorTitle(operator),
      ...operatorEvent(operator, entry.index),
    };
  if (barrier) {
    const undecided = barrier.status === "BARRIER_STATUS_NEEDS_DECISION";
    return {
      noun: "barriers",
      subject: barrierTitle(barrier),
      predicate: word(barrier.status),
      detail: barrier.spec?.statement && [": ", h("code", {}, barrier.spec.statement)],
      tone: undecided ? "critical" : "",
    };
  }
  if (dispatcher) {
    const placed = dispatcher.node
      ? { predicate: dispatcher.waits ? "at a barrier" : word(dispatcher.phase), detail: [" on ", nodeLink(dispatcher.node)] }
      : previousNode
        ? releaseEvent(dispatcher, previousNode, entry)
        : { predicate: "absent" };
    return { ...dispatcherSubject(dispatcher), ...(lifecycle || placed) };
  }
  const elected = member?.leader && entry.commands.some(({ kind }) => kind === "begin-term");
  const event = elected ? { predicate: `elected leader in term ${entry.term}` } : lifecycle || { predicate: "changed" };
  return { noun: "servers", subject: `Server ${member?.id}`, ...event };
}

/**
 * @param {api.LogCommand} command
 * @returns {Sentence}
 */
function describeCommand({ kind, by, verdict }) {
  const subject = ["Command ", h("code", {}, kind), by && ` from ${by}`];
  if (verdict?.accepted) return { noun: "commands", subject, predicate: "applied" };
  return { noun: "requests", subject, predicate: `rejected: ${verdict?.reason}`, tone: "warning" };
}

/**
 * Summarizes an entry in a few lines.
 * @param {api.LogEntry} entry
 * @returns {{ text: Child, tone: Tone }[]}
 */
export function summarize(entry) {
  // An operator's sentence already says what happens to its dispatcher.
  const covered = new Set(entry.changes.flatMap(({ operator }) => (operator ? [operator.dispatcher, ...operator.sources] : [])));
  const changes = entry.changes.filter(
    ({ dispatcher, type }) => !dispatcher || type !== "CHANGE_TYPE_UPDATED" || !covered.has(dispatcher.id),
  );
  const commands = entry.commands.filter(({ kind, verdict }) => !verdict?.accepted || (changes.length === 0 && kind !== "tick"));
  const sentences = [...changes.map((change) => describeChange(change, entry)), ...commands.map(describeCommand)];
  const groups = [...Map.groupBy(sentences, ({ noun, predicate }) => `${noun} ${predicate}`)];
  const lines = groups.flatMap(([phrase, group]) =>
    group.length >= COLLAPSE_FROM
      ? [{ text: [`${count(group.length)} ${phrase}`], tone: group[0]?.tone ?? "" }]
      : group.map(({ subject, predicate, detail, tone = "" }) => ({ text: [subject, ` ${predicate}`, detail], tone })),
  );
  const unlisted = entry.changeCount - entry.changes.length;
  return unlisted > 0 ? [...lines, { text: `and ${count(unlisted)} more changes`, tone: "muted" }] : lines;
}
