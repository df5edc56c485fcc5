// Lets the user choose among the tables of a source.

/** @import * as api from "#api" */
/** @import { Result } from "../data/cache.js" */

import { inspect } from "../actions/request.js";
import { callOnce } from "../data/cache.js";
import { h, inputValue } from "../lib/dom.js";
import { count, qualified } from "../lib/format.js";
import { invalidate } from "../lib/frame.js";
import { advice, caption, loaded, note, toned } from "./widgets.js";

const SHOWN = 200;

/** @param {api.TableRef} table A schema or name may contain a dot, so the qualified name is not unique. */
const keyOf = ({ schema, name }) => JSON.stringify([schema, name]);

/** @param {api.SourceTable} table A pattern leaves out the tables of a Weir sink, and so does "Select all". */
const isOrdinary = ({ reason, partitioned, name }) => !reason && !partitioned && !name.startsWith("weir_");

export class TablePicker {
  /** @type {Set<api.SourceTable>} */
  #chosen = new Set();
  #filter = "";
  /** @type {Result<api.SourceTable[]>} */
  #tables;

  /**
   * @param {string} source
   * @param {api.TableRef[]} [existing] Tables that are not offered.
   */
  constructor(source, existing = []) {
    const taken = new Set(existing.map(keyOf));
    const listed = inspect("Sources/ListSourceTables", { source });
    this.#tables = callOnce(listed.then(({ tables }) => tables.filter((table) => !taken.has(keyOf(table)))));
  }

  get chosen() {
    return (this.#tables.data ?? []).filter((table) => this.#chosen.has(table)).map(({ schema, name }) => ({ schema, name }));
  }

  /** @param {api.SourceTable[]} tables */
  #checkbox(tables) {
    /** @param {Event & { target: HTMLInputElement }} event */
    const oninput = ({ target }) => {
      for (const table of tables) this.#chosen[target.checked ? "add" : "delete"](table);
      invalidate();
    };
    const checked = tables.length > 0 && tables.every((table) => this.#chosen.has(table));
    return h("input", { type: "checkbox", checked, disabled: tables.length === 0, oninput });
  }

  /** @param {api.SourceTable} table One with a problem can be chosen, because the user may fix it. The preflight check decides. */
  #row(table) {
    const problem = table.partitioned ? "Partitioned: choose its partitions instead." : table.detail || table.reason;
    const remark = problem ? h("small", { class: "warning" }, advice(problem)) : caption(`key: ${table.keyColumns.join(", ")}`);
    return h("label", { key: keyOf(table) }, this.#checkbox([table]), h("bdi", {}, qualified(table)), remark);
  }

  view() {
    /** @param {Event} event */
    const oninput = (event) => {
      event.stopPropagation(); // the filter is not part of the surrounding form's request
      this.#filter = inputValue(event);
      invalidate();
    };
    /** @param {KeyboardEvent} event */
    const onkeydown = (event) => event.key === "Enter" && event.preventDefault(); // Enter must not submit that form
    return loaded(this.#tables, (tables) => {
      if (tables.length === 0) return note("The source has no table to add.");
      const matching = tables.filter((table) => qualified(table).toLowerCase().includes(this.#filter.toLowerCase()));
      const controls = h(
        "div",
        { class: "toolbar" },
        h("input", { type: "search", "aria-label": "Filter tables", placeholder: "Filter tables", oninput, onkeydown }),
        h("label", {}, this.#checkbox(matching.filter(isOrdinary)), this.#filter ? "Select all matches" : "Select all"),
        toned("muted", `${count(this.#chosen.size)} of ${count(tables.length)} selected`),
      );
      const rest = matching.length > SHOWN && note(`Use the filter to see the other ${count(matching.length - SHOWN)}.`);
      const rows =
        matching.length > 0 ? matching.slice(0, SHOWN).map((table) => this.#row(table)) : note("No table matches the filter.");
      return h("div", { class: "picker" }, controls, h("div", { role: "group", "aria-label": "Source tables" }, rows, rest));
    });
  }
}
