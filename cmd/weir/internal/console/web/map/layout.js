// The geometry of the map. A table is a block of equal cells in key order, wrapped into lines.

/** @import { Span, Table } from "../data/ownership.js" */
/** @typedef {{ table: Table, top: number, bottom: number, cellsTop: number, heading: boolean }} Block */

export const LABEL_HEIGHT = 20;
export const HEADING_HEIGHT = 32;
const BLOCK_GAP = 8;
/** Below this width, labels go above their cells instead of beside them. */
const NARROW = 560;

export class Layout {
  /** @type {Block[]} */
  blocks = [];

  /**
   * @param {Table[]} tables Grouped by changefeed.
   * @param {number} width
   * @param {number} cell The distance between cells, in pixels.
   */
  constructor(tables, width, cell) {
    this.width = width;
    this.cell = cell;
    this.stacked = width < NARROW;
    this.margin = this.stacked ? 12 : 24;
    this.left = this.stacked ? this.margin : Math.min(280, Math.round(width / 4));
    this.perLine = Math.max(1, Math.floor((width - this.left - this.margin) / cell));
    let y = BLOCK_GAP;
    for (const table of tables) {
      const heading = table.changefeed !== this.blocks.at(-1)?.table.changefeed;
      const top = y + (heading ? HEADING_HEIGHT : 0);
      const cellsTop = top + (this.stacked ? LABEL_HEIGHT : 0);
      const bottom = Math.max(top + LABEL_HEIGHT, cellsTop + Math.ceil(table.spans.length / this.perLine) * cell);
      this.blocks.push({ table, top, bottom, cellsTop, heading });
      y = bottom + BLOCK_GAP;
    }
    this.height = y + BLOCK_GAP;
  }

  /**
   * Returns the top left corner of a block's cell.
   * @param {Block} block
   * @param {number} i
   */
  corner(block, i) {
    return { x: this.left + (i % this.perLine) * this.cell, y: block.cellsTop + Math.floor(i / this.perLine) * this.cell };
  }

  /**
   * @param {number} x
   * @param {number} y
   */
  spanAt(x, y) {
    const block = this.blocks.find(({ cellsTop, bottom }) => y >= cellsTop && y < bottom);
    const column = Math.floor((x - this.left) / this.cell);
    if (!block || column < 0 || column >= this.perLine) return undefined;
    return block.table.spans[Math.floor((y - block.cellsTop) / this.cell) * this.perLine + column];
  }

  /**
   * Returns the vertical position of a span, unless it is filtered out.
   * @param {Span} span
   */
  topOf(span) {
    const block = this.blocks.find(({ table }) => table === span.table);
    return block && this.corner(block, span.table.spans.indexOf(span)).y;
  }

  /**
   * Returns the span that a navigation key leads to, or undefined for any other key.
   * @param {Span | undefined} from
   * @param {string} key
   */
  step(from, key) {
    if (!/^(Arrow(Left|Right|Up|Down)|Home|End)$/.test(key)) return undefined;
    const b = this.blocks.findIndex(({ table }) => table === from?.table);
    if (!from || b < 0) return this.blocks[0]?.table.spans[0];
    const { spans } = from.table;
    const [above, below] = [this.blocks[b - 1]?.table.spans ?? [], this.blocks[b + 1]?.table.spans ?? []];
    const i = spans.indexOf(from);
    const column = i % this.perLine;
    const lastLine = (/** @type {Span[]} */ of) => Math.floor((of.length - 1) / this.perLine) * this.perLine;
    const nearest = (/** @type {Span[]} */ of, /** @type {number} */ at) => of[Math.min(at, of.length - 1)];
    /** @type {Record<string, Span | undefined>} */
    const targets = {
      ArrowLeft: spans[i - 1] ?? above.at(-1),
      ArrowRight: spans[i + 1] ?? below[0],
      ArrowUp: spans[i - this.perLine] ?? nearest(above, lastLine(above) + column),
      ArrowDown: i < lastLine(spans) ? nearest(spans, i + this.perLine) : nearest(below, column),
      Home: spans[0],
      End: spans.at(-1),
    };
    return targets[key] ?? from;
  }
}
