// Add tables to a changefeed, and drop one from it.

/** @import * as api from "#api" */

import { plural, qualified } from "../lib/format.js";
import { TablePicker } from "../ui/picker.js";
import { readsPostgres } from "../ui/status.js";
import { actionButton, choice, group } from "./dialog.js";
import { AGENT_TIMEOUT_SECONDS, mutation } from "./request.js";

/** @typedef {Pick<api.Input<api.AddTablesRequest>, "startMode" | "existingRows">} StartOptions */

/** @type {Record<string, { label: string, aside: string, effect: string, options: StartOptions }>} */
const STARTS = {
  copy: {
    label: "Copy",
    aside: "the sink's tables must be empty or missing",
    effect: "Existing rows are copied first.",
    options: { startMode: "START_MODE_COPY" },
  },
  replace: {
    label: "Copy and replace",
    aside: "delete the sink's rows",
    effect: "The sink's rows are deleted, and replaced by a copy.",
    options: { startMode: "START_MODE_COPY", existingRows: "EXISTING_ROWS_REPLACE" },
  },
  merge: {
    label: "Copy and merge",
    aside: "keep rows that only the sink has",
    effect: "Existing rows are copied over those at the sink.",
    options: { startMode: "START_MODE_COPY", existingRows: "EXISTING_ROWS_MERGE" },
  },
  now: {
    label: "Do not copy",
    aside: "replicate only later changes",
    effect: "Existing rows are not copied.",
    options: { startMode: "START_MODE_NOW" },
  },
};

export const startChoices = (selected = "copy") =>
  group(
    "Existing rows",
    Object.entries(STARTS).map(([value, { label, aside }]) =>
      choice({ name: "start", value, checked: value === selected }, label, aside),
    ),
  );

/** @param {string} source */
export const startOf = (source, selected = "copy") =>
  (readsPostgres({ source }) && STARTS[selected]) || { effect: "", options: {} };

/**
 * @param {api.Changefeed} changefeed
 * @param {api.Table[]} existing
 */
export function addTables(changefeed, existing) {
  const { name, source } = changefeed;
  return actionButton({
    subject: changefeed,
    verb: "Add tables",
    title: `Add tables to changefeed ${name}`,
    fields: (form) => {
      form.picker ??= new TablePicker(source, existing);
      return [form.picker.view(), readsPostgres({ source }) && startChoices()];
    },
    plan: ({ start }, { picker }) => {
      const tables = picker?.chosen ?? [];
      if (tables.length === 0) return "Choose at least one table.";
      const { effect, options } = startOf(source, start);
      return {
        effect: `The changefeed starts to replicate ${plural(tables.length, "more table")}. ${effect}`,
        mutation: mutation(
          "addTables",
          { changefeed: name, tables, validation: "VALIDATION_STRICT", ...options },
          AGENT_TIMEOUT_SECONDS,
        ),
      };
    },
  });
}

/** @param {api.Table} table */
export function dropTable(table) {
  const { changefeed, schema, name } = table;
  const label = qualified({ schema, name });
  const plan = () => ({
    effect: "The table is no longer replicated. The source and the sink keep their rows.",
    mutation: mutation("dropTables", { changefeed, tables: [{ schema, name }] }),
  });
  return actionButton(
    { subject: table, verb: "Remove", title: `Remove ${label} from changefeed ${changefeed}`, plan },
    { "aria-label": `Remove ${label}…` },
  );
}
