// The geometry of the map. A table is a card with a cell for each span, in key order. The cards flow through a grid: an unsplit
// table takes one column, and a table with many spans takes the whole width and wraps its cells into lines.

/** @import { Span, Table } from "../data/ownership.js" */
/**
 * @typedef {object} Block
 * @property {Table} table
 * @property {boolean} heading The block is the first of its changefeed.
 * @property {number} left
 * @property {number} width
 * @property {number} top
 * @property {number} bottom
 * @property {number} perLine
 * @property {number} pitch The horizontal distance between cells.
 */

export const LABEL_HEIGHT = 32;
export const HEADING_HEIGHT = 36;
export const PADDING = 10;
const GAP = 10;
const MIN_COLUMN_WIDTH = 220;

export class Layout {
  /** @type {Block[]} */
  blocks = [];

  /**
   * @param {Table[]} tables Grouped by changefeed.
   * @param {number} width
   * @param {number} cell The height of a line, and the least distance between cells, in pixels.
   */
  constructor(tables, width, cell) {
    this.width = width;
    this.cell = cell;
    this.margin = width < 560 ? 12 : 24;
    const usable = width - 2 * this.margin + GAP;
    const columns = Math.max(1, Math.floor(usable / MIN_COLUMN_WIDTH));
    const columnWidth = Math.floor(usable / columns);
    let [column, top, bottom] = [0, 0, 0];
    for (const table of tables) {
      const spans = table.spans.length;
      const heading = table.changefeed !== this.blocks.at(-1)?.table.changefeed;
      const needed = Math.min(columns, Math.ceil((spans * cell + 2 * PADDING + GAP) / columnWidth));
      if (heading || column + needed > columns) {
        column = 0;
        top = bottom + GAP + (heading ? HEADING_HEIGHT : 0);
      }
      const inner = needed * columnWidth - GAP - 2 * PADDING;
      const perLine = Math.max(1, Math.min(spans, Math.floor(inner / cell)));
      const pitch = spans > perLine ? cell : inner / perLine;
      bottom = top + LABEL_HEIGHT + Math.ceil(spans / perLine) * cell + PADDING;
      this.blocks.push({
        table,
        heading,
        left: this.margin + column * columnWidth,
        width: inner + 2 * PADDING,
        top,
        bottom,
        perLine,
        pitch,
      });
      column += needed;
    }
    this.height = bottom + this.margin;
  }

  /**
   * Returns the top left corner and the width of a block's cell, in whole pixels.
   * @param {Block} block
   * @param {number} i
   */
  box({ left, top, perLine, pitch }, i) {
    const offset = Math.round((i % perLine) * pitch);
    const width = Math.round(((i % perLine) + 1) * pitch) - offset;
    return { x: left + PADDING + offset, y: top + LABEL_HEIGHT + Math.floor(i / perLine) * this.cell, width };
  }

  /**
   * @param {number} x
   * @param {number} y
   */
  spanAt(x, y) {
    const block = this.blocks.find(({ left, width, top, bottom }) => y >= top && y < bottom && x >= left && x < left + width);
    if (!block || block.table.spans.length === 1) return block?.table.spans[0];
    return block.table.spans[Math.floor((y - block.top - LABEL_HEIGHT) / this.cell) * block.perLine + columnAt(block, x)];
  }

  /**
   * Returns the vertical position of a span, unless it is filtered out.
   * @param {Span} span
   */
  topOf(span) {
    const block = this.blocks.find(({ table }) => table === span.table);
    return block && this.box(block, span.table.spans.indexOf(span)).y;
  }

  /**
   * Returns the span that a navigation key leads to, or undefined for any other key.
   * @param {Span | undefined} from
   * @param {string} key
   */
  step(from, key) {
    if (!/^(Arrow(Left|Right|Up|Down)|Home|End)$/.test(key)) return undefined;
    const { blocks } = this;
    const b = blocks.findIndex(({ table }) => table === from?.table);
    const block = blocks[b];
    if (!from || !block) return blocks[0]?.table.spans[0];
    const { spans } = from.table;
    const i = spans.indexOf(from);
    const x = this.box(block, i).x + 1;
    const nextTop = blocks.find(({ top }) => top > block.top)?.top;
    const above = blocks.findLast(({ top, left }) => top < block.top && left <= x);
    const below = blocks.findLast(({ top, left }) => top === nextTop && left <= x);
    /** @type {Record<string, Span | undefined>} */
    const targets = {
      ArrowLeft: spans[i - 1] ?? blocks[b - 1]?.table.spans.at(-1),
      ArrowRight: spans[i + 1] ?? blocks[b + 1]?.table.spans[0],
      ArrowUp: spans[i - block.perLine] ?? (above && nearest(above, lastLine(above) + columnAt(above, x))),
      ArrowDown: i < lastLine(block) ? nearest(block, i + block.perLine) : below && nearest(below, columnAt(below, x)),
      Home: spans[0],
      End: spans.at(-1),
    };
    return targets[key] ?? from;
  }
}

/** @type {(block: Block, x: number) => number} */
const columnAt = ({ left, pitch, perLine }, x) => Math.max(0, Math.min(perLine - 1, Math.floor((x - left - PADDING) / pitch)));

/** @type {(block: Block) => number} Returns the index of the first span in the last line. */
const lastLine = ({ table, perLine }) => Math.floor((table.spans.length - 1) / perLine) * perLine;

/** @type {(block: Block, i: number) => Span | undefined} */
const nearest = ({ table: { spans } }, i) => spans[Math.min(i, spans.length - 1)];
