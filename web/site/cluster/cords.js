// The state of a node, drawn as a quipu: a cord for each number, with knots for its digits.

import { h, svg } from "../dom.js";
import { tile } from "./merge.js";
import { isCounts, isTag, number, short } from "./words.js";

const HEIGHT = 44;
const WIDTH = 24;
/** The number of entries shown of each map. */
const ENTRIES = 8;
/** The variable that only numbers a node's fences. As a cord, it would look like a count. */
const FENCE_NUMBER = "reads";
/** The causal context. Its numbers are no amounts either. */
const CONTEXT = "seen";

/**
 * Draws a state. Counts of nodes become cords in the colours of the nodes, a number beside them a plain cord, tagged
 * values tiles, and anything else text.
 */
export function drawState(state, nodes) {
  if (!state) return [];
  const cords = [], tiles = [], lines = [];
  const needsKeys = Object.values(state).filter((value) => typeof value === "object").length > 1;
  const isPlain = Object.values(state).every((value) => typeof value !== "object" || isCounts(value, nodes));
  for (const [key, value] of Object.entries(state)) {
    if (key === FENCE_NUMBER && typeof value === "number") continue;
    if (key === CONTEXT && isCounts(value, nodes)) {
      lines.push(entry([key, Object.entries(value).sort().map(([name, count]) => `${name}:\u00a0${count}`).join(", ")]));
    } else if (isCounts(value, nodes)) {
      const group = Object.entries(value).map(([name, count]) => cord(name, count, nodes.indexOf(name)));
      cords.push(h("div", { role: "img", "aria-label": `${key}: ${short(value)}` }, needsKeys && h("span", { class: "key" }, key), h("div", { class: "cords" }, group)));
    } else if (typeof value === "number" && isPlain) {
      cords.push(h("div", { class: "cords", role: "img", "aria-label": `${key}: ${number(value)}` }, cord(key, value, null)));
    } else if (typeof value === "object" && value !== null) {
      if (nodes.includes(key)) lines.push(entry([key, short(value)]));
      else if (Object.keys(value).every(isTag)) tiles.push(...Object.keys(value).slice(-ENTRIES).sort().map((tag) => tile(value[tag], { tag })));
      else lines.push(...Object.entries(value).slice(-ENTRIES).map(entry));
    } else if (typeof value === "string") {
      lines.push(entry([key, value]));
    }
  }
  return Object.entries({ quipu: cords, tiles, entries: lines }).filter(([, parts]) => parts.length > 0).map(([name, parts]) => h("div", { class: name }, parts));
}

/** One line of a state. A tombstone is struck out. */
function entry([name, part]) {
  return h("div", { class: part?.deleted ? "deleted" : null }, h("b", {}, name), ` ${detail(part)}`);
}

function detail(part) {
  if (typeof part?.text === "string" && typeof part.after === "string") return `“${part.text}” after ${part.after || "start"}`;
  return typeof part === "object" && part !== null ? Object.values(part).filter((value) => typeof value !== "boolean" && value !== "").map(short).join(" ") : short(part);
}

function cord(name, count, author) {
  const colour = author === null ? "var(--ink)" : `var(--dye-${author % 6})`;
  const knots = knotsOf(count).map(({ y, r }) => svg("ellipse", { cx: WIDTH / 2, cy: y, rx: r + 1.2, ry: r }));
  return h("div", { class: "cord", style: `--dye: ${colour}` },
    svg("svg", { width: WIDTH, height: HEIGHT, "aria-hidden": "true" },
      svg("path", { d: `M${WIDTH / 2} 0V${HEIGHT}` }), knots),
    h("span", { class: "count" }, number(count)),
    h("span", { class: "author" }, name));
}

/** Positions of the knots: large ones for tens at the top, small ones for units at the bottom. */
function knotsOf(count) {
  const whole = Math.min(Math.floor(Math.abs(count)), 99);
  if (!Number.isFinite(whole)) return [];
  const [tens, units] = [Math.floor(whole / 10), whole % 10];
  const upper = Array.from({ length: tens }, (_, index) => ({ y: 5 + index * Math.min(9, 16 / tens), r: 4 }));
  const lower = Array.from({ length: units }, (_, index) => ({ y: HEIGHT - 6 - index * Math.min(7, (tens > 0 ? 18 : 38) / units), r: 2.6 }));
  return [...upper, ...lower];
}
