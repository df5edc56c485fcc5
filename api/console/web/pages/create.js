// Creates a changefeed: connect, choose tables, run the preflight check, and confirm.

/** @import * as api from "#api" */
/** @import { Values } from "../actions/dialog.js" */
/** @import { Result } from "../data/cache.js" */
/** @import { View } from "../ui/widgets.js" */
/**
 * The draft is not in the address, because a user may paste a URI with a password.
 * @typedef {{ values: Values, picker?: TablePicker, check?: Result<api.CheckChangefeedResponse> }} Draft
 */

import { actionButton, choice, group } from "../actions/dialog.js";
import { AGENT_TIMEOUT_SECONDS, inspect, mutation } from "../actions/request.js";
import { startChoices, startOf } from "../actions/tables.js";
import { callOnce } from "../data/cache.js";
import { h } from "../lib/dom.js";
import { endpoint, plural } from "../lib/format.js";
import { invalidate } from "../lib/frame.js";
import { href, route } from "../lib/route.js";
import { link } from "../ui/links.js";
import { TablePicker } from "../ui/picker.js";
import { readsPostgres } from "../ui/status.js";
import { advice, badge, button, caption, loaded, nextStepLine, pageHeader, section, toned, toolbar } from "../ui/widgets.js";

/** The agent's own remedy names command-line flags. */
const EXISTING_ROWS_REMEDY = "Check that this is the right sink. Then choose another option under “Existing rows”.";

/** @type {Draft} */
let draft = { values: {} };
addEventListener("hashchange", () => {
  if (route().page !== "create") draft = { values: {} };
});

/** @param {Event & { target: HTMLInputElement }} event */
function edit({ target }) {
  if (target.name) draft.values[target.name] = target.value.trim();
  if (target.name === "source") draft.picker = undefined;
  draft.check = undefined; // it was about another request
  invalidate();
}

/** @returns {api.Input<api.CreateChangefeedRequest>} */
function request() {
  const { name, source = "", sink, start, later } = draft.values;
  const newTables = later === "add" && readsPostgres({ source }) ? "NEW_TABLES_ADD" : undefined;
  return {
    name,
    source,
    sink,
    tables: draft.picker?.chosen,
    validation: "VALIDATION_STRICT",
    newTables,
    ...startOf(source, start).options,
  };
}

/** @type {(name: string, label: string, placeholder: string) => ReturnType<typeof h>} */
const field = (name, label, placeholder) =>
  h(
    "label",
    { class: "field" },
    label,
    h("input", { name, placeholder, required: true, autocomplete: "off", autocapitalize: "off", spellcheck: false }),
  );

function connection() {
  /** @param {SubmitEvent} event */
  const onsubmit = (event) => {
    event.preventDefault();
    draft.picker = new TablePicker(draft.values.source ?? "");
    draft.check = undefined;
    invalidate();
  };
  return h(
    "form",
    { class: "form", onsubmit },
    field("name", "Name", "shop"),
    field("source", "Source", "postgres://weir@db1:5432/shop"),
    field("sink", "Sink", "postgres://weir@db2:5432/shop"),
    caption(
      "A sink can also be mysql://USER@HOST/DATABASE or sqlite:/PATH. Leave out passwords: the agents read them from their own password files.",
    ),
    toolbar(h("button", { class: !draft.picker && "primary" }, "List tables")),
  );
}

function tables() {
  const { source = "", start, later } = draft.values;
  if (!draft.picker) return toned("muted", "List the source's tables first.");
  const newTables = group("Tables that are created later", [
    choice({ name: "later", value: "ignore", checked: later !== "add" }, "Ignore them", "you can add them yourself"),
    choice({ name: "later", value: "add", checked: later === "add" }, "Replicate them", "in every schema"),
  ]);
  return [draft.picker.view(), readsPostgres({ source }) && [startChoices(start), newTables]];
}

/** @param {api.Problem} problem */
const isError = ({ severity }) => severity === "PROBLEM_SEVERITY_ERROR";

/** @param {api.CheckChangefeedResponse} response */
function findings({ problems }) {
  if (problems.length === 0) return h("p", {}, badge("good", "passed"), " The check found no problem.");
  return problems.map((problem) =>
    h(
      "div",
      { class: "outcome" },
      toolbar(isError(problem) ? badge("critical", "error") : badge("warning", "warning"), h("code", {}, problem.reason)),
      advice(problem.detail),
      problem.remedy && nextStepLine(problem.reason === "SINK_HAS_ROWS" ? EXISTING_ROWS_REMEDY : problem.remedy),
    ),
  );
}

function preflight() {
  const create = request();
  const { name, source = "", sink = "", tables = [] } = create;
  const { check } = draft;
  const passed = check?.data !== undefined && !check.data.problems.some(isError);
  const run = () => {
    draft.check = callOnce(inspect("Changefeeds/CheckChangefeed", { create }));
    invalidate();
  };
  const plan = () => ({
    effect: `Weir replicates ${plural(tables.length, "table")} from ${endpoint(source)} to ${endpoint(sink)}. ${startOf(source, draft.values.start).effect}`,
    mutation: mutation("createChangefeed", create, AGENT_TIMEOUT_SECONDS),
  });
  const hint = toned("muted", "An agent checks the settings, privileges and tables of both databases, and changes nothing.");
  return [
    h("div", { role: "status" }, check ? loaded(check, findings) : hint),
    toolbar(
      button("Run preflight check", run, { class: !passed && "primary", disabled: !name || !sink || tables.length === 0 }),
      actionButton(
        { subject: null, verb: "Create", title: `Create changefeed ${name}`, plan, next: href("changefeed", { name }) },
        { class: "primary", disabled: !passed },
      ),
    ),
  ];
}

/** @returns {View} */
export function createPage() {
  const title = "New changefeed";
  const body = h(
    "div",
    { class: "steps", oninput: edit },
    pageHeader({ context: link(href("changefeeds"), "Changefeeds"), title }),
    section("Source and sink", connection()),
    section("Tables", h("div", { class: "form" }, tables())),
    section("Preflight", h("div", { class: "form" }, preflight())),
  );
  return { title, body };
}
