// The owner of every span at one log index. A list creates it, and watched changes advance it.

/** @import * as api from "#api" */

import { qualified } from "../lib/format.js";
import { call } from "./client.js";
import { STALE } from "./cluster.js";

/**
 * A row of the map. All shards of a group share one, because a row for each would not fit on any screen.
 * @typedef {{ changefeed: string, label: string, trigger: boolean, shard: boolean, spans: Span[] }} Table
 */
/**
 * @typedef {object} Span
 * @property {string} id The dispatcher.
 * @property {Table} table
 * @property {string} shard The name of a shard; empty for a span of a changefeed.
 * @property {string} key The start key in base64.
 * @property {string} startText
 * @property {string} endText
 * @property {string} node Empty if the dispatcher is absent.
 * @property {api.Phase} phase
 * @property {string} operator "0" if there is none.
 * @property {string} previous The owner before the last reassignment, if the page saw one.
 * @property {number} movedAt When the page saw that reassignment, in Unix milliseconds.
 * @property {number} createdAt When the page saw the span appear; 0 if it was there from the start.
 */

/** @type {api.Phase[]} */
const PHASES = ["PHASE_UNSPECIFIED", "PHASE_ABSENT", "PHASE_STARTING", "PHASE_RUNNING", "PHASE_STOPPING"];

/** Small pages keep the peak memory low: the browser holds each as bytes, as text and as objects. */
const PAGE_SIZE = 20_000;

export class Ownership {
  index = 0;
  /** The lowest index that the server could list. */
  oldest = 0;
  generation = "0";
  /** @type {Map<string, Map<string, Table>>} Tables by changefeed name and table id. */
  changefeeds = new Map();
  /** @type {Map<string, Span>} */
  spans = new Map();
  /** @type {Map<string, api.Node>} */
  nodes = new Map();

  /**
   * @param {api.Input<api.ListOwnershipRequest>} request
   * @param {Ownership} [other] A state that stays in memory. A dispatcher's keys never change, so the two can share them.
   */
  static async list(request, other) {
    const ownership = new Ownership();
    let pageToken = "";
    do {
      const next = { ...request, read: STALE, pageSize: PAGE_SIZE, pageToken, includeGroups: true };
      let page = other && (await call("Overview/ListOwnership", { ...next, omitKeys: true }, 30));
      const same = other?.generation === page?.generation ? other : undefined;
      if (!page?.ids.every((id) => same?.spans.has(id))) page = await call("Overview/ListOwnership", next, 30);
      ownership.#addPage(page, same);
      pageToken = page.nextPageToken;
    } while (pageToken);
    return ownership;
  }

  /**
   * @param {api.ListOwnershipResponse} page
   * @param {Ownership | undefined} other
   */
  #addPage(page, other) {
    this.index = Number(page.atIndex);
    this.oldest = Number(page.oldestIndex);
    this.generation = page.generation;
    this.nodes = new Map(page.nodes.map((node) => [node.name, node]));
    let row = 0;
    for (const listed of page.tables) {
      const table = this.#table(listed);
      for (const end = row + listed.rows; row < end; row++) {
        const known = other?.spans.get(page.ids[row] ?? "");
        const previousEnd = table.spans.at(-1)?.endText;
        this.#add({
          id: known?.id ?? page.ids[row] ?? "",
          table,
          shard: listed.shard ? listed.name : "",
          key: known?.key ?? page.startKeys[row] ?? "",
          // Adjacent spans share one copy of their common bound.
          startText: known?.startText ?? (previousEnd === page.startTexts[row] ? previousEnd : page.startTexts[row]) ?? "",
          endText: known?.endText ?? page.endTexts[row] ?? "",
          node: page.nodes[(page.owners[row] ?? 0) - 1]?.name ?? "",
          phase: PHASES[page.phases[row] ?? 0] ?? "PHASE_UNSPECIFIED",
          operator: page.operators[row] ?? "0",
          previous: "",
          movedAt: 0,
          createdAt: 0,
        });
      }
    }
  }

  /** @param {Pick<api.OwnershipTable, "id" | "changefeed" | "schema" | "name" | "trigger" | "shard">} of */
  #table(of) {
    const { changefeed, trigger, shard } = of;
    const id = shard ? "shards" : of.id;
    const label = shard ? "shards" : qualified(of);
    const tables = this.changefeeds.get(changefeed) ?? new Map();
    /** @type {Table} */
    const table = tables.get(id) ?? { changefeed, label: trigger ? "(trigger)" : label, trigger, shard, spans: [] };
    this.changefeeds.set(changefeed, tables.set(id, table));
    return table;
  }

  /** @param {Span} span */
  #add(span) {
    span.table.spans.push(span);
    this.spans.set(span.id, span);
    return span;
  }

  /**
   * Applies the changes of whole entries, up to an index.
   * @param {api.Change[]} changes
   * @param {number} index
   */
  apply(changes, index) {
    const now = Date.now();
    /** @type {Set<Table>} */
    const reshaped = new Set();
    for (const { type, node, dispatcher } of changes) {
      if (node && type === "CHANGE_TYPE_DELETED") this.nodes.delete(node.name);
      else if (node) this.nodes.set(node.name, node);
      if (!dispatcher) continue;
      const span = type === "CHANGE_TYPE_CREATED" ? this.#create(dispatcher, now) : this.spans.get(dispatcher.id);
      if (!span) continue;
      if (type !== "CHANGE_TYPE_UPDATED") reshaped.add(span.table);
      if (type === "CHANGE_TYPE_DELETED") this.spans.delete(span.id);
      noteOwner(span, span.node, dispatcher.node, now);
      span.node = dispatcher.node;
      span.phase = dispatcher.phase;
      span.operator = dispatcher.operator;
    }
    if (reshaped.size > 0) this.#reorder(reshaped);
    this.index = index;
  }

  /**
   * @param {api.Dispatcher} dispatcher
   * @param {number} now
   */
  #create(dispatcher, now) {
    const { id, node, phase, operator, span } = dispatcher;
    const table = this.#table({ ...dispatcher, id: dispatcher.tableId, name: dispatcher.table });
    const { start: key = "", startText = "", endText = "" } = span ?? {};
    const shard = dispatcher.shard ? dispatcher.table : "";
    return this.#add({
      id,
      table,
      shard,
      key,
      startText,
      endText,
      node,
      phase,
      operator,
      previous: "",
      movedAt: 0,
      createdAt: now,
    });
  }

  /**
   * Drops deleted spans and empty tables, and restores the key order.
   * @param {Set<Table>} reshaped
   */
  #reorder(reshaped) {
    for (const table of reshaped) {
      table.spans = table.spans.filter(({ id }) => this.spans.has(id));
      // atob yields one character per byte, so its strings compare like the keys.
      if (!table.shard) table.spans.sort((a, b) => (atob(a.key) < atob(b.key) ? -1 : 1));
    }
    for (const [name, tables] of this.changefeeds) {
      for (const [id, table] of tables) if (table.spans.length === 0) tables.delete(id);
      if (tables.size === 0) this.changefeeds.delete(name);
    }
  }

  /**
   * Marks the differences from the state that the page showed before.
   * @param {Ownership} before
   */
  markChangesSince(before) {
    const now = Date.now();
    for (const span of this.spans.values()) {
      const old = before.spans.get(span.id);
      if (old) noteOwner(span, old.node || old.previous, span.node, now);
      else span.createdAt = now;
    }
  }
}

/**
 * Records a change of owner. In a failover the span is absent between its two owners, which must not erase the earlier one.
 * @param {Span} span
 * @param {string} from
 * @param {string} to
 * @param {number} now
 */
function noteOwner(span, from, to, now) {
  if (from === to) return;
  span.previous = from || span.previous;
  span.movedAt = now;
}
