// The changefeeds of the browser test, read from wal2json files.

import { writeFileSync } from "node:fs";
import { join } from "node:path";

/** A name that would become an element if the console treated it as HTML. */
export const MARKUP = "<img src=x onerror=alert(1)>";

/**
 * @param {string} table
 * @param {number} id
 */
function insert(table, id) {
  const key = { name: "id", type: "integer" };
  return {
    action: "I",
    schema: "public",
    table,
    columns: [
      { ...key, value: id },
      { name: "total", type: "numeric(8,2)", value: 1 },
    ],
    pk: [key],
  };
}

/**
 * Writes a source file, and returns its URI and that of a new sink.
 * @param {string} dir
 * @param {string[]} tables
 * @param {object[]} later Changes after the first rows.
 */
export function writeSource(dir, tables, later = []) {
  const transactions = [tables.map((table) => insert(table, 1)), ...later.map((change) => [change])];
  const lines = transactions.flatMap((changes, i) => {
    const nextlsn = `0/${i + 1}000`;
    return [{ action: "B", nextlsn }, ...changes, { action: "C", nextlsn }];
  });
  const file = join(dir, crypto.randomUUID());
  writeFileSync(`${file}.ndjson`, lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
  return { source: `wal2json:${file}.ndjson?follow=true`, sink: `sqlite:${file}.db` };
}

/**
 * @param {import("./cluster.js").DevCluster} cluster
 * @param {string} name
 * @param {Record<string, number>} tables The number of spans of each table, which begin at multiples of 100.
 * @param {object[]} later Changes after the first rows.
 */
export function createChangefeed(cluster, name, tables, later = []) {
  const { source, sink } = writeSource(cluster.dir, Object.keys(tables), later);
  const flags = Object.entries(tables).flatMap(([table, spans]) => {
    const keys = Array.from({ length: spans - 1 }, (_, i) => 100 * (i + 1));
    return ["--table", spans > 1 ? `${table},at=${keys.join(":")}` : table];
  });
  return cluster.cli("changefeed", "create", name, "--source", source, "--sink", sink, ...flags);
}

/** A schema change that no sink can apply, so that its changefeed fails at an open barrier. */
export const unsupportedChange = {
  action: "M",
  transactional: true,
  prefix: "ddl",
  content: JSON.stringify({
    tag: "ALTER TABLE",
    object: "public.invoices",
    sql: "alter table invoices alter column total type bigint using (total * 100)",
  }),
};
