// Paints the visible part of the map on a canvas of the window's size, so the cost does not grow with the cluster.

/** @import { Span } from "../data/ownership.js" */
/** @import { Block, Layout } from "./layout.js" */
/**
 * @typedef {object} Emphasis
 * @property {Span | undefined} selected
 * @property {string | undefined} node Colour only this node's spans.
 * @property {boolean} changesOnly Colour only the spans that are changing or have just changed.
 * @property {Set<string>} suspect The nodes that are fenced or unresponsive.
 */

import { count } from "../lib/format.js";
import { ownerStyle } from "../ui/owners.js";
import { HEADING_HEIGHT, LABEL_HEIGHT } from "./layout.js";

/** How long a reassignment, split or merge stays marked. */
export const RECENT_MS = 15_000;
const SMALLEST_NUMBERED_CELL = 16;

/**
 * Resolves the theme's colours, which a canvas cannot take from custom properties.
 * @param {HTMLElement} element
 */
function readTheme(element) {
  /** @param {string} name */
  const resolve = (name) => {
    element.style.color = `var(--${name})`;
    return getComputedStyle(element).color;
  };
  const font = getComputedStyle(element).fontFamily;
  return { font, ink: resolve("ink"), muted: resolve("muted"), calm: resolve("calm"), background: resolve("background") };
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
    this.labels(block, from);
    context.font = `500 ${Math.min(13, layout.cell / 2)}px ${this.theme.font}`;
    context.textAlign = "center";
    const first = Math.max(0, Math.floor((from - block.cellsTop) / layout.cell)) * layout.perLine;
    const end = Math.max(0, Math.ceil((to - block.cellsTop) / layout.cell)) * layout.perLine;
    for (const [i, span] of block.table.spans.slice(first, end).entries()) {
      const { x, y } = layout.corner(block, first + i);
      this.cell(span, x, y);
    }
  }

  /**
   * @param {Block} block
   * @param {number} from
   */
  labels({ table, top, bottom, heading }, from) {
    const { context, layout, theme } = this;
    context.textAlign = "left";
    context.fillStyle = theme.ink;
    context.font = `600 13px ${theme.font}`;
    if (heading)
      context.fillText(this.fit(table.changefeed, layout.width - 2 * layout.margin), layout.margin, top - HEADING_HEIGHT / 2);
    // The label of a long table stays in view.
    const line = layout.stacked ? LABEL_HEIGHT : Math.max(LABEL_HEIGHT, layout.cell);
    const y = (layout.stacked ? top : Math.min(Math.max(top, from), bottom - line)) + line / 2 - 1;
    const right = layout.stacked ? layout.width - layout.margin : layout.left - 12;
    const spans = count(table.spans.length);
    context.font = `13px ${theme.font}`;
    context.fillStyle = table.trigger ? theme.muted : theme.ink;
    context.fillText(this.fit(table.label, right - layout.margin - context.measureText(spans).width - 8), layout.margin, y);
    context.textAlign = "right";
    context.fillStyle = theme.muted;
    context.fillText(spans, right, y);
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
   */
  cell(span, x, y) {
    const { size, theme, emphasis } = this;
    const moved = span.movedAt > this.recent && span.previous !== "";
    const created = span.createdAt > this.recent;
    const suspect = emphasis.suspect.has(span.node);
    const changing = moved || created || suspect || span.phase !== "PHASE_RUNNING";
    const wanted = emphasis.node
      ? span.node === emphasis.node || (moved && span.previous === emphasis.node)
      : changing || !emphasis.changesOnly;
    if (wanted) {
      this.owner(span, x, y, suspect);
      if (moved) this.corner(ownerStyle(span.previous).fill, x, y);
      if (created) this.fill(theme.ink, x, y + size - Math.ceil(size / 8), size, Math.ceil(size / 8));
    } else {
      this.fill(theme.calm, x, y, size, size);
    }
    if (span === emphasis.selected) {
      this.outline(theme.ink, x - 1, y - 1, size + 2, 2);
      if (size > 8) this.outline(theme.background, x + 1, y + 1, size - 2, 1);
    }
  }

  /**
   * The cell's colour shows the owner, so its shape shows the phase. The legend in map.css must match.
   * @param {Span} span
   * @param {number} x
   * @param {number} y
   * @param {boolean} suspect
   */
  owner({ node, phase }, x, y, suspect) {
    const { context, size, theme } = this;
    if (!node) return this.outline(theme.muted, x, y, size, 1);
    const { fill, ink, label } = ownerStyle(node);
    const solid = phase === "PHASE_RUNNING" && !suspect;
    if (solid) this.fill(fill, x, y, size, size);
    else this.outline(fill, x, y, size, size > 8 ? 2 : 1);
    if (phase === "PHASE_STARTING") this.fill(fill, x, y + size * 0.75, size, size / 4);
    if (phase === "PHASE_STOPPING") this.fill(fill, x, y, size, size / 4);
    if (suspect) return this.cross(fill, x, y);
    if (this.layout.cell < SMALLEST_NUMBERED_CELL) return;
    context.fillStyle = solid ? ink : theme.ink;
    context.fillText(label, x + size / 2, y + size / 2 + 1);
  }

  /** @type {(colour: string, x: number, y: number, width: number, height: number) => void} */
  fill = (colour, x, y, width, height) => {
    this.context.fillStyle = colour;
    this.context.fillRect(x, y, width, height);
  };

  /** @type {(colour: string, x: number, y: number, size: number, thickness: number) => void} */
  outline = (colour, x, y, size, thickness) => {
    this.context.strokeStyle = colour;
    this.context.lineWidth = thickness;
    this.context.strokeRect(x + thickness / 2, y + thickness / 2, size - thickness, size - thickness);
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
