// Formats values as the weir command does. Ids and log indexes have no digit separators, because people copy them.

/** @import * as api from "#api" */

const numbers = new Intl.NumberFormat("en");
const times = new Intl.DateTimeFormat("en", { timeStyle: "long", hourCycle: "h23" });
const SEQUENCE_BITS = 36n;

/** Orders names so that n2 precedes n10. */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/** @param {number | string} n */
export const count = (n) => numbers.format(Number(n));

/**
 * @param {number | string} n
 * @param {string} noun
 */
export const plural = (n, noun) => `${count(n)} ${noun}${Number(n) === 1 ? "" : "s"}`;

/** @param {string} text A first word such as public.orders, n1 or wal_level is a name, and keeps its case. */
export const capitalize = (text) => text.replace(/^(?!weir )[a-z](?=[a-z]*[,:]?( |$))/, (first) => first.toUpperCase());

/** @param {string | undefined} what The API's `waitsFor`, which is empty if nothing is awaited. */
export const waiting = (what) => (what ? `Waits for ${what}` : "");

/**
 * Returns a 64-bit field, or undefined if it is 0, which the API uses for "none".
 * @param {string | undefined} value
 */
export const nonzero = (value) => (value === "0" ? undefined : value);

/** @param {number | string} value Milliseconds; negative if unknown. */
export function duration(value) {
  const s = Number(value) / 1000;
  if (s < 0) return "unknown";
  if (s < 10) return `${s.toFixed(1)} s`;
  if (s < 120) return `${Math.round(s)} s`;
  if (s < 7200) return `${Math.round(s / 60)} min`;
  return s < 172800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} d`;
}

/**
 * Formats a duration and its limit, in a smaller unit if rounding would make a breach look like the limit itself.
 * @param {number | string} valueMs
 * @param {number | string} limitMs
 * @returns {[value: string, limit: string]}
 */
export function againstLimit(valueMs, limitMs) {
  const [value, limit] = [Number(valueMs), Number(limitMs)];
  if (value <= limit || duration(value) !== duration(limit)) return [duration(value), duration(limit)];
  return [`${count(value < 10_000 ? value / 1000 : Math.ceil(value / 1000))} s`, `${count(limit / 1000)} s`];
}

/** @param {number | string} unixMs */
export const clockTime = (unixMs) => times.format(Number(unixMs));

/** @param {number | string} value A negative amount counts as none. */
export function bytes(value) {
  const amount = Math.max(0, Number(value));
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, amount)) / 10));
  const scaled = amount / 1024 ** power;
  return `${count(scaled.toFixed(scaled < 10 ? 1 : 0))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/**
 * Shortens a source or sink to its host and database, or to its file name.
 * @param {string} uri
 */
export const endpoint = (uri) =>
  uri
    .replace(/\?.*/s, "")
    .replace(/^\w+:\/\/([^/]*@)?/, "")
    .replace(/^(\w+:)\/.*\//s, "$1");

/**
 * Turns an enum value such as BARRIER_STATUS_NEEDS_DECISION into "needs decision".
 * @param {string} value
 */
export function word(value) {
  return value
    .replace(/^(PHASE|ROLE|[A-Z]+_(STATUS|STATE|KIND|RESULT|TYPE))_/, "")
    .replaceAll("_", " ")
    .toLowerCase();
}

/**
 * Formats an epoch, operator id or incarnation as GENERATION.SEQUENCE.
 * @param {string} value
 */
export function token(value) {
  return `${BigInt(value) >> SEQUENCE_BITS}.${BigInt.asUintN(Number(SEQUENCE_BITS), BigInt(value))}`;
}

/**
 * Reverses token. Other text is returned unchanged, for the server to judge.
 * @param {string} text
 */
export function parseToken(text) {
  const [, generation, sequence] = /^(\d+)\.(\d+)$/.exec(text) ?? [];
  return generation && sequence ? String((BigInt(generation) << SEQUENCE_BITS) + BigInt(sequence)) : text;
}

/** @type {Partial<Record<api.Stage, string>>} */
const stages = { STAGE_NONE: "/none", STAGE_ROWS: "/rows", STAGE_DDL: "/ddl" };

/** @param {api.Position | undefined} at */
export const position = (at) => (at ? at.ts + (stages[at.stage] ?? "") : "none");

/**
 * Reverses position for a barrier, which is a schema change or a sync point.
 * @param {string} text
 * @returns {api.Position}
 */
export function parseBarrierPosition(text) {
  const [ts = "", stage] = text.split("/");
  return { ts, stage: stage === "ddl" ? "STAGE_DDL" : "STAGE_SYNC_POINT" };
}

/** @param {{ startText: string, endText: string } | undefined} span */
export function keys(span) {
  if (!span?.startText && !span?.endText) return "all keys";
  const bare = (/** @type {string} */ tuple) => tuple.replace(/^\(([^,]+)\)$/, "$1");
  return `[${bare(span.startText) || "-inf"}, ${bare(span.endText) || "+inf"})`;
}

/** @param {{ schema: string, name: string } | undefined} table */
export const qualified = (table) => [table?.schema, table?.name].filter(Boolean).join(".");

/** @param {{ schema: string, table: string, trigger: boolean }} dispatcher */
export const tableOf = ({ schema, table, trigger }) => (trigger ? "(trigger)" : qualified({ schema, name: table }));

/** @param {Record<string, string>} [all] */
export const labels = (all = {}) =>
  Object.entries(all)
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join(", ");
