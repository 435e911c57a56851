// @ts-check
// The tree of an RGA on a grid. Its characters are in reading order: row by row, from left to right.

/**
 * @typedef {{ text: string, after: string, deleted: boolean }} Letter `after` is the ID of the parent, or empty for the start.
 * @typedef {Record<string, Letter>} Letters
 *
 * @typedef {object} Cell
 * @property {string} id empty for the start
 * @property {number} row
 * @property {number} column
 * @property {Cell | null} parent
 */

/** The number of characters that a figure draws, with tombstones. */
export const LETTERS_MAX = 400;
/** A row has room for at least this many characters, even if the grid must grow for that. */
const RUN_MIN = 3;

/**
 * Returns true if a value is a tree of characters in the solution's format. A learner's node may hold anything.
 * @param {any} letters
 * @returns {letters is Letters}
 */
export function isTree(letters) {
  if (typeof letters !== "object" || letters === null) return false;
  const entries = Object.entries(letters);
  const hasParent = (/** @type {string} */ id, /** @type {any} */ { after }) => after === "" || (typeof after === "string" && after in letters && parseInt(after) < parseInt(id));
  return entries.length <= LETTERS_MAX && entries.every(([id, letter]) => /^\d+-n\d+$/.test(id) && typeof letter?.text === "string" && hasParent(id, letter));
}

/**
 * Places the start and all characters, and returns them in reading order.
 *
 * A first child continues its parent's row, and wraps like text. Each further child begins a row, and hangs from a line that runs
 * down from the parent. Wrapped rows begin to the right of all such lines, so no lines cross.
 * @param {Letters} letters
 * @param {number} columns the width of the grid. Deeply nested branches exceed it.
 */
export function layOut(letters, columns) {
  const children = childrenOf(letters);
  /** The number of columns that each subtree takes without wrapping. @type {Map<string, number>} */
  const widths = new Map();
  /** @type {(id: string) => number} */
  const measure = (id) => {
    const width = 1 + Math.max(0, ...children(id).map(measure));
    widths.set(id, width);
    return width;
  };
  measure("");

  /** @type {Cell[]} */
  const cells = [];
  let row = 0;
  /** @type {(id: string, parent: Cell | null, isFirst: boolean, margin: number) => void} */
  const place = (id, parent, isFirst, margin) => {
    const next = children(id);
    let column = parent ? parent.column + 1 : 0;
    // A fork moves to the margin unless its branches fit, because they cannot wrap to the left of it.
    const needed = next.length > 1 ? widths.get(id) ?? 1 : 1;
    const wraps = column > margin && column + needed > Math.max(columns, margin + RUN_MIN);
    if (wraps || !isFirst) row += 1;
    if (wraps) column = margin;

    const cell = { id, row, column, parent };
    cells.push(cell);
    next.forEach((child, at) => place(child, cell, at === 0, at < next.length - 1 ? column + 1 : margin));
  };
  place("", null, true, 1);
  return cells;
}

/**
 * Returns a function that lists the children of an ID: the highest number first, and of equal numbers the highest name.
 * @param {Letters} letters
 * @returns {(id: string) => string[]}
 */
export function childrenOf(letters) {
  /** @type {Map<string, string[]>} */
  const children = new Map();
  for (const id of Object.keys(letters).sort((a, b) => parseInt(b) - parseInt(a) || (a < b ? 1 : -1))) {
    children.set(letters[id].after, [...children.get(letters[id].after) ?? [], id]);
  }
  return (id) => children.get(id) ?? [];
}
