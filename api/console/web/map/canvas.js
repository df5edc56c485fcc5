// The scrolling map, with its pointer and keyboard handling.

/** @import { Span, Table } from "../data/ownership.js" */
/** @import { Emphasis } from "./paint.js" */

import { h } from "../lib/dom.js";
import { keys, word } from "../lib/format.js";
import { invalidate } from "../lib/frame.js";
import { href, setParams } from "../lib/route.js";
import { LABEL_HEIGHT, Layout } from "./layout.js";
import { paint } from "./paint.js";

/** @type {Layout | undefined} The layout that was last painted. */
let layout;
/** @type {string | undefined} The dispatcher that was last scrolled into view. */
let revealed;
/** @type {Emphasis["troubles"]} */
let troubles;

/** @param {Span} span */
function describe(span) {
  const owner = span.node ? `${word(span.phase)} on ${span.node}` : "absent";
  const subject = span.shard
    ? `Shard ${span.table.changefeed}/${span.shard}`
    : `Dispatcher ${span.id}, ${span.table.label}, ${keys(span)}`;
  return [subject, troubles?.of(span)?.state, owner].filter(Boolean).join(", ");
}

/** @param {MouseEvent} event */
function spanUnder(event) {
  return layout?.spanAt(event.offsetX, event.offsetY + (document.getElementById("map")?.scrollTop ?? 0));
}

/** @param {Span | undefined} span */
function open(span) {
  if (span) location.hash = href("dispatcher", { id: span.id });
}

/** @param {MouseEvent} event */
function hover(event) {
  const canvas = /** @type {HTMLElement} */ (event.target);
  const span = spanUnder(event);
  canvas.title = span ? describe(span) : "";
  canvas.style.cursor = span ? "pointer" : "";
}

/** @param {Span | undefined} selected */
export function mapCanvas(selected) {
  /** @param {KeyboardEvent} event */
  const onkeydown = (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    if (event.key === "Enter") open(selected);
    if (event.key === "Escape") setParams({ dispatcher: "" });
    const next = layout?.step(selected, event.key);
    if (!next) return;
    event.preventDefault();
    selected = next; // another key may arrive before the next frame
    setParams({ dispatcher: next.id });
  };
  const canvas = h("canvas", {
    onclick: (/** @type {MouseEvent} */ event) => setParams({ dispatcher: spanUnder(event)?.id }),
    ondblclick: (/** @type {MouseEvent} */ event) => open(spanUnder(event)),
    onmousemove: hover,
  });
  const label = "Ownership map. Arrow keys select a cell, and Enter opens it. The list view has the same data as a table.";
  return [
    h(
      "div",
      { id: "map", role: "application", "aria-label": label, tabindex: 0, onkeydown, onscroll: invalidate },
      h("div", {}, canvas),
    ),
    h("p", { class: "visually-hidden", role: "status" }, selected && describe(selected)),
  ];
}

/**
 * Paints the canvas, once mapCanvas has been rendered.
 * @param {Table[]} tables
 * @param {number} cell
 * @param {Emphasis} emphasis
 */
export function paintMap(tables, cell, emphasis) {
  const scroller = document.getElementById("map");
  const canvas = scroller?.querySelector("canvas");
  if (!scroller || !canvas?.parentElement) return;
  const height = scroller.clientHeight;
  if (!canvas.style.height) revealed = undefined; // a new canvas starts at the top
  layout = new Layout(tables, scroller.clientWidth, cell);
  canvas.parentElement.style.height = `${layout.height}px`;

  troubles = emphasis.troubles;
  const { selected } = emphasis;
  const y = selected && selected.id !== revealed ? layout.topOf(selected) : undefined;
  revealed = selected?.id;
  if (y !== undefined && (y < scroller.scrollTop + LABEL_HEIGHT || y + cell > scroller.scrollTop + height))
    scroller.scrollTop = y - height / 2;
  paint(canvas, layout, { top: scroller.scrollTop, height }, emphasis);
}
