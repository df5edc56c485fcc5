// Paints the visible part of the map on a canvas of the window's size, so the cost does not grow with the cluster.

/** @import { Span } from "../data/ownership.js" */
/** @import { Block, Layout } from "./layout.js" */
/** @import { Trouble, Troubles } from "./trouble.js" */
/**
 * @typedef {object} Emphasis
 * @property {Span | undefined} selected
 * @property {string | undefined} node Colour only this node's spans.
 * @property {boolean} changesOnly Colour only the spans that are changing or have just changed.
 * @property {Set<string>} suspect The nodes that are fenced or unresponsive.
 * @property {Troubles | undefined} troubles
 */

import { themeColour } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { ownerStyle } from "../ui/owners.js";
import { HEADING_HEIGHT, LABEL_HEIGHT, PADDING } from "./layout.js";
import { GRID, TROUBLES } from "./trouble.js";

/** How long a reassignment, split or merge stays marked. */
export const RECENT_MS = 15_000;
const SMALLEST_NUMBERED_CELL = 16;
const NARROWEST_NAMED_CELL = 80;

/** @param {HTMLElement} element */
function readTheme(element) {
  const names = /** @type {const} */ (["ink", "muted", "calm", "panel", "line", "link", "warning", "critical"]);
  const colours = Object.fromEntries(names.map((name) => [name, themeColour(element, name)]));
  return /** @type {Record<(typeof names)[number] | "font", string>} */ ({
    ...colours,
    font: getComputedStyle(element).fontFamily,
  });
}

class Painter {
  /**
   * @param {CanvasRenderingContext2D} context
   * @param {Layout} layout
   * @param {Emphasis} emphasis
   */
  constructor(context, layout, emphasis) {
    this.context = context;
    this.layout = layout;
    this.emphasis = emphasis;
    // Normally no span has trouble, and no span then needs to be looked up.
    this.troubles = emphasis.troubles?.counts.some(Boolean) ? emphasis.troubles : undefined;
    this.theme = readTheme(context.canvas);
    this.size = layout.cell - (layout.cell >= SMALLEST_NUMBERED_CELL ? 2 : 1);
    this.recent = Date.now() - RECENT_MS;
  }

  /**
   * @param {Block} block
   * @param {number} from The top of the visible area.
   * @param {number} to
   */
  block(block, from, to) {
    const { context, layout } = this;
    const found = new Set(this.troubles && block.table.spans.map(this.troubles.of));
    const worst = TROUBLES.find((trouble) => found.has(trouble));
    this.card(block, worst);
    context.font = `500 ${Math.min(13, layout.cell / 2)}px ${this.theme.font}`;
    context.textAlign = "center";
    const cellsTop = block.top + LABEL_HEIGHT;
    const first = Math.max(0, Math.floor((from - cellsTop) / layout.cell)) * block.perLine;
    const end = Math.max(0, Math.ceil((to - cellsTop) / layout.cell)) * block.perLine;
    for (const [i, span] of block.table.spans.slice(first, end).entries()) {
      const { x, y, width } = layout.box(block, first + i);
      this.cell(span, x, y, width - (layout.cell - this.size));
    }
    this.labels(block, from, worst);
  }

  /**
   * @param {Block} block
   * @param {Trouble | undefined} worst
   */
  card({ left, top, width, bottom }, worst) {
    const { context, theme } = this;
    context.fillStyle = theme.panel;
    context.strokeStyle = theme[worst?.tone ?? "line"];
    context.lineWidth = 1;
    context.beginPath();
    context.roundRect(left + 0.5, top + 0.5, width - 1, bottom - top - 1, 8);
    context.fill();
    context.stroke();
  }

  /**
   * @param {Block} block
   * @param {number} from
   * @param {Trouble | undefined} worst
   */
  labels({ table, left, width, top, bottom, heading, perLine }, from, worst) {
    const { context, layout, theme } = this;
    const spans = table.spans.length;
    context.textAlign = "left";
    context.fillStyle = theme.ink;
    context.font = `600 14px ${theme.font}`;
    if (heading) context.fillText(this.fit(table.changefeed, layout.width - 2 * left), left, top - HEADING_HEIGHT / 2 + 2);
    // The label of a long table stays in view.
    const labelTop = spans > perLine ? Math.min(Math.max(top, from), bottom - LABEL_HEIGHT - PADDING) : top;
    if (labelTop > top) this.fill(theme.panel, left + 1, labelTop, width - 2, LABEL_HEIGHT);
    const y = labelTop + LABEL_HEIGHT / 2 + 1;
    const remark = worst?.state ?? (spans > 1 ? plural(spans, table.shard ? "shard" : "span") : "");
    context.font = `${worst ? 600 : 400} 12px ${theme.font}`;
    context.fillStyle = theme[worst?.tone ?? "muted"];
    const room = width - 2 * PADDING - context.measureText(remark).width - 2;
    context.fillText(remark, left + PADDING + room, y);
    context.font = `13px ${theme.font}`;
    context.fillStyle = table.trigger ? theme.muted : theme.ink;
    context.fillText(this.fit(table.label, room - 6), left + PADDING, y);
  }

  /**
   * Shortens text in the middle, because partitions and shards differ at the end of their names.
   * @param {string} text
   * @param {number} width
   */
  fit(text, width) {
    let shown = text;
    for (let keep = Math.min(60, text.length >> 1); keep > 0 && this.context.measureText(shown).width > width; keep--) {
      shown = `${text.slice(0, keep)}…${text.slice(-keep)}`;
    }
    return shown;
  }

  /**
   * @param {Span} span
   * @param {number} x
   * @param {number} y
   * @param {number} width
   */
  cell(span, x, y, width) {
    const { size, theme, emphasis } = this;
    const moved = span.movedAt > this.recent && span.previous !== "";
    const created = span.createdAt > this.recent;
    const suspect = emphasis.suspect.has(span.node);
    const changing = moved || created || suspect || span.phase !== "PHASE_RUNNING";
    const wanted = emphasis.node
      ? span.node === emphasis.node || (moved && span.previous === emphasis.node)
      : changing || !emphasis.changesOnly;
    if (wanted) {
      this.owner(span, x, y, width, suspect);
      if (moved) this.corner(ownerStyle(span.previous).fill, x, y);
      if (created) this.fill(theme.ink, x, y + size - Math.ceil(size / 8), width, Math.ceil(size / 8));
    } else {
      this.fill(theme.calm, x, y, width, size);
    }
    const trouble = this.troubles?.of(span);
    if (trouble) this.symbol(trouble, x, y, width);
    if (span === emphasis.selected) {
      this.outline(theme.ink, x - 1, y - 1, width + 2, size + 2, 2);
      if (size > 8) this.outline(theme.panel, x + 1, y + 1, width - 2, size - 2, 1);
    }
  }

  /**
   * Covers a narrow cell with a symbol, or the right end of a wide one.
   * @param {Trouble} trouble
   * @param {number} x
   * @param {number} y
   * @param {number} width
   */
  symbol({ tone, shape }, x, y, width) {
    const { size, theme } = this;
    const covered = width < NARROWEST_NAMED_CELL ? width : size;
    const left = x + width - Math.round((covered + size) / 2);
    const unit = size / GRID;
    if (covered < width) this.fill(theme.panel, left - 2, y, 2, size);
    this.fill(theme[tone], x + width - covered, y, covered, size);
    for (const [dx, dy, wide, high] of shape) this.fill(theme.panel, left + dx * unit, y + dy * unit, wide * unit, high * unit);
  }

  /**
   * The cell's colour shows the owner, so its shape shows the phase. The legend in map.css must match.
   * @param {Span} span
   * @param {number} x
   * @param {number} y
   * @param {number} width
   * @param {boolean} suspect
   */
  owner({ node, phase }, x, y, width, suspect) {
    const { context, size, theme } = this;
    if (!node) return this.outline(theme.muted, x, y, width, size, 1);
    const { fill, ink, label } = ownerStyle(node);
    const solid = phase === "PHASE_RUNNING" && !suspect;
    if (solid) this.fill(fill, x, y, width, size);
    else this.outline(fill, x, y, width, size, size > 8 ? 2 : 1);
    if (phase === "PHASE_STARTING") this.fill(fill, x, y + size * 0.75, width, size / 4);
    if (phase === "PHASE_STOPPING") this.fill(fill, x, y, width, size / 4);
    if (suspect) return this.cross(fill, x + (width - size) / 2, y);
    if (this.layout.cell < SMALLEST_NUMBERED_CELL) return;
    context.fillStyle = solid ? ink : theme.ink;
    context.fillText(width < NARROWEST_NAMED_CELL ? label : this.fit(node, width - 2 * size), x + width / 2, y + size / 2 + 1);
  }

  /** @type {(colour: string, x: number, y: number, width: number, height: number) => void} */
  fill = (colour, x, y, width, height) => {
    this.context.fillStyle = colour;
    this.context.fillRect(x, y, width, height);
  };

  /** @type {(colour: string, x: number, y: number, width: number, height: number, thickness: number) => void} */
  outline = (colour, x, y, width, height, thickness) => {
    this.context.strokeStyle = colour;
    this.context.lineWidth = thickness;
    this.context.strokeRect(x + thickness / 2, y + thickness / 2, width - thickness, height - thickness);
  };

  /** @type {(colour: string, x: number, y: number) => void} */
  cross = (colour, x, y) => {
    const { context, size } = this;
    context.strokeStyle = colour;
    context.beginPath();
    context.moveTo(x + 1, y + 1);
    context.lineTo(x + size - 1, y + size - 1);
    context.moveTo(x + size - 1, y + 1);
    context.lineTo(x + 1, y + size - 1);
    context.stroke();
  };

  /** @type {(colour: string, x: number, y: number) => void} */
  corner = (colour, x, y) => {
    const { context } = this;
    const leg = this.size * (this.size > 12 ? 0.45 : 0.7);
    context.fillStyle = colour;
    context.beginPath();
    context.moveTo(x, y);
    context.lineTo(x + leg, y);
    context.lineTo(x, y + leg);
    context.fill();
  };
}

/**
 * @param {HTMLCanvasElement} canvas
 * @param {Layout} layout
 * @param {{ top: number, height: number }} visible
 * @param {Emphasis} emphasis
 */
export function paint(canvas, layout, { top, height }, emphasis) {
  const context = canvas.getContext("2d");
  if (!context) return;
  const [pixelsWide, pixelsHigh] = [Math.round(layout.width * devicePixelRatio), Math.round(height * devicePixelRatio)];
  if (canvas.width !== pixelsWide || canvas.height !== pixelsHigh) {
    [canvas.width, canvas.height] = [pixelsWide, pixelsHigh];
    canvas.style.height = `${height}px`;
  }
  context.reset();
  context.scale(devicePixelRatio, devicePixelRatio);
  context.translate(0, -Math.round(top));
  context.textBaseline = "middle";
  const painter = new Painter(context, layout, emphasis);
  for (const block of layout.blocks) {
    if (block.bottom > top && block.top - HEADING_HEIGHT < top + height) painter.block(block, top, top + height);
  }
}
