// @ts-check
// The picture of an RGA's tree. Each character has its ID below it, and the colour of its author.

import { h, svg } from "../dom.js";
import { layOut } from "./layout.js";

/**
 * @typedef {import("./layout.js").Cell} Cell
 * @typedef {import("./layout.js").Letters} Letters
 */

/** The size of a cell of the grid, and of the box in it, in pixels. */
const COLUMN = 40, ROW = 50, BOX_WIDTH = 33, BOX_HEIGHT = 38;
/** The room around the grid, for the outline of a highlighted box. */
const PADDING = 3;

/** @type {Record<string, [string, string]>} */
const BLANKS = { " ": ["␣", "space"], "\n": ["↵", "line break"], "\t": ["⇥", "tab"] };
/** Characters that have no shape of their own, such as the joiner in a compound emoji. */
const INVISIBLE = /^[\p{C}\p{Z}\p{Variation_Selector}]$/u;

/**
 * Draws a tree. `boxes` has the element of each ID, in reading order, beginning with the start.
 * @param {Letters} letters
 * @param {number} width the available pixels. A tree that needs more scrolls.
 * @param {string} label
 */
export function drawTree(letters, width, label) {
  const cells = layOut(letters, Math.floor((width - 2 * PADDING + COLUMN - BOX_WIDTH) / COLUMN));
  const boxes = new Map(cells.map((cell) => [cell.id, box(cell, letters)]));
  const size = { width: Math.max(...cells.map(left)) + BOX_WIDTH + PADDING, height: top(cells[cells.length - 1]) + BOX_HEIGHT + PADDING };
  const description = cells.slice(1).map(({ id }) => describe(id, letters)).join("; ") || "only the start";
  const picture = svg("svg", { ...size, role: "img", "aria-label": `${label}: ${description}` }, svg("path", { class: "edges", d: cells.map(edge).join("") }), [...boxes.values()]);
  return { element: h("div", { class: "tree", tabindex: size.width > width ? "0" : null }, picture), boxes };
}

/**
 * Names a character with its ID, or the start.
 * @param {string} id
 * @param {Letters} letters
 */
export function nameOf(id, letters) {
  if (!id) return "the start";
  const { text } = letters[id];
  return `${BLANKS[text]?.[1] ?? (INVISIBLE.test(text) ? `U+${hex(text)}` : `“${text}”`)} (${id})`;
}

/** @type {(id: string, letters: Letters) => string} */
const describe = (id, letters) => `${nameOf(id, letters)} after ${letters[id].after || "the start"}${letters[id].deleted ? ", deleted" : ""}`;

const hex = (/** @type {string} */ text) => (text.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
const left = (/** @type {Cell} */ { column }) => PADDING + column * COLUMN;
const top = (/** @type {Cell} */ { row }) => PADDING + row * ROW;

/**
 * @param {Cell} cell
 * @param {Letters} letters
 */
function box(cell, letters) {
  const { id } = cell;
  const transform = `translate(${left(cell)} ${top(cell)})`;
  const frame = svg("rect", { width: BOX_WIDTH, height: BOX_HEIGHT, rx: 6 });
  const x = BOX_WIDTH / 2;
  if (!id) return svg("g", { class: "letter root", transform }, frame, svg("text", { x, y: 23 }, "start"));

  const { text, deleted } = letters[id];
  const isCode = !BLANKS[text] && INVISIBLE.test(text);
  return svg("g", { class: deleted ? "letter tombstone" : "letter", transform, style: `--dye: var(--dye-${Number(id.split("-n")[1]) % 6})` },
    svg("title", {}, describe(id, letters)), frame,
    svg("text", { class: isCode ? "glyph code" : "glyph", x, y: 19 }, isCode ? hex(text) : BLANKS[text]?.[0] ?? text),
    svg("text", { class: id.length > 5 ? "id long" : "id", x, y: 33 }, id),
    deleted && svg("path", { d: `M7 21L${BOX_WIDTH - 7} 7` }));
}

/**
 * Returns the path from a cell's parent to the cell.
 * @param {Cell} cell
 */
function edge(cell) {
  const { parent } = cell;
  if (!parent) return "";
  const [x, y] = [left(parent), top(parent)];
  const middle = top(cell) + BOX_HEIGHT / 2;
  if (cell.row === parent.row) return `M${x + BOX_WIDTH} ${middle}H${left(cell)}`;

  const down = `M${x + BOX_WIDTH / 2} ${y + BOX_HEIGHT}`;
  if (cell.column > parent.column) return `${down}V${middle - 8}q0 8 8 8H${left(cell)}`;
  if (cell.column === parent.column) return `${down}V${top(cell)}`;
  // The line returns to the margin in the gap above the cell's row.
  const turn = (ROW - BOX_HEIGHT) / 2;
  return `${down}V${top(cell) - 2 * turn}q0 ${turn} ${-turn} ${turn}H${left(cell) + BOX_WIDTH / 2 + turn}q${-turn} 0 ${-turn} ${turn}`;
}
