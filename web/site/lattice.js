// @ts-check
// The lattice of a G-Counter with two nodes. Two replicas merge the same three messages in orders that the reader chooses.

import { h, svg } from "./dom.js";

/** @typedef {[number, number]} State the counts of n0 and n1 */

/** @type {State[]} */
const MESSAGES = [[3, 0], [0, 1], [1, 2]];
/** The highest counts that are drawn. */
const TOP = [3, 2];
/** The replicas, and the orders with which the figure begins. */
const REPLICAS = [{ name: "A", dye: 2, order: [0, 1, 2] }, { name: "B", dye: 5, order: [1, 2, 1, 0] }];
/** The distance between neighbouring states, and the size of one. */
const STEP = { x: 58, y: 54 }, BOX = { width: 48, height: 28 };

/** @type {(a: State, b: State) => State} */
const merge = (a, b) => [Math.max(a[0], b[0]), Math.max(a[1], b[1])];
const words = (/** @type {State} */ [a, b]) => `(${a}, ${b})`;
const place = (/** @type {State} */ [a, b]) => ({ x: 28 + (TOP[0] - a + b) * STEP.x, y: 20 + (TOP[0] + TOP[1] - a - b) * STEP.y });

/** Returns the states through which a replica goes, from the empty one on. */
function climb(/** @type {number[]} */ order) {
  /** @type {State[]} */
  const states = [[0, 0]];
  for (const message of order) states.push(merge(states[states.length - 1], MESSAGES[message]));
  return states;
}

/** Creates the figure. */
export function latticeExplorer() {
  let orders = REPLICAS.map(({ order }) => [...order]);
  const picture = h("div", { class: "lattice" });
  const said = h("p", { class: "said", role: "status" });
  const show = () => {
    picture.replaceChildren(draw(orders.map(climb)));
    said.replaceChildren(...describe(orders));
  };

  const senders = REPLICAS.map(({ name, dye }, index) => {
    const button = (/** @type {State} */ state, /** @type {number} */ message) => {
      const onclick = () => {
        orders[index].push(message);
        show();
      };
      return h("button", { type: "button", "aria-label": `Merge ${words(state)} at ${name}`, onclick }, `Merge ${words(state)}`);
    };
    return h("div", { class: "sender", style: `--dye: var(--dye-${dye})` }, h("b", {}, name), MESSAGES.map(button));
  });
  const clear = () => {
    orders = REPLICAS.map(() => []);
    show();
  };

  show();
  return h("figure", { class: "explorer" },
    h("div", { class: "head" }, h("h3", {}, "Every order climbs to the same state"), h("button", { type: "button", onclick: clear }, "Back to (0, 0)")),
    picture, senders, said,
    h("figcaption", {}, "Each box is a state of a G-Counter: n0's count, then n1's. A merge goes to the lowest state that is at or above both of its inputs."));
}

/** @param {number[][]} orders */
function describe(orders) {
  const ends = orders.map((order) => words(climb(order)[order.length]));
  const lines = REPLICAS.map(({ name }, index) => {
    const merged = orders[index].map((message) => words(MESSAGES[message])).join(", ");
    return h("span", {}, `${name} has merged ${merged || "nothing"}, and is at `, h("strong", {}, ends[index]), ".");
  });
  return [...lines, h("span", {}, ends[0] === ends[1] ? "They agree." : "They differ until they have merged the same messages.")];
}

/** @param {State[][]} paths */
function draw(paths) {
  const upTo = (/** @type {number} */ last) => [...Array(last + 1).keys()];
  const states = upTo(TOP[0]).flatMap((a) => upTo(TOP[1]).map((b) => /** @type {State} */ ([a, b])));
  const point = (/** @type {State} */ state) => `${place(state).x} ${place(state).y}`;
  const grid = [...upTo(TOP[0]).map((a) => `M${point([a, 0])}L${point([a, TOP[1]])}`), ...upTo(TOP[1]).map((b) => `M${point([0, b])}L${point([TOP[0], b])}`)];

  const box = (/** @type {State} */ state) => {
    const { x, y } = place(state);
    const visitors = REPLICAS.filter((_, index) => paths[index].map(words).includes(words(state)));
    const isEnd = paths.some((path) => words(path[path.length - 1]) === words(state));
    const dye = visitors.length === 1 ? `var(--dye-${visitors[0].dye})` : "var(--ink)";
    return svg("g", { class: isEnd ? "visited end" : visitors.length > 0 ? "visited" : null, style: `--dye: ${dye}` },
      svg("rect", { x: x - BOX.width / 2, y: y - BOX.height / 2, ...BOX, rx: 6 }), svg("text", { x, y: y + 5 }, state.join(",")));
  };

  const arrows = paths.flatMap((path, index) => path.slice(1).map((to, step) => words(to) !== words(path[step]) && arrow(path[step], to, index)));
  const label = REPLICAS.map(({ name }, index) => `${name} climbs through ${[...new Set(paths[index].map(words))].join(", ")}`).join(". ");
  return svg("svg", { viewBox: "-14 0 374 312", role: "img", "aria-label": label }, svg("path", { class: "order", d: grid.join("") }), states.map(box), arrows);
}

/**
 * Draws one merge. It bends around the states that it skips: to the left for the first replica, and to the right for the second.
 * @param {State} from
 * @param {State} to
 * @param {number} replica
 */
function arrow(from, to, replica) {
  const [a, b] = [place(from), place(to)];
  const length = Math.hypot(b.x - a.x, b.y - a.y);
  const bend = ((replica === 0 ? 1 : -1) * (length > 2 * STEP.x ? 84 : 16)) / length;
  const via = { x: (a.x + b.x) / 2 + (b.y - a.y) * bend, y: (a.y + b.y) / 2 - (b.x - a.x) * bend };

  const [start, end] = [a, b].map(({ x, y }) => {
    const share = Math.min((BOX.width / 2 + 4) / Math.abs(via.x - x), (BOX.height / 2 + 4) / Math.abs(via.y - y));
    return `${x + (via.x - x) * share} ${y + (via.y - y) * share}`;
  });
  const angle = (Math.atan2(b.y - via.y, b.x - via.x) * 180) / Math.PI;
  return svg("g", { class: "climb", style: `--dye: var(--dye-${REPLICAS[replica].dye})` },
    svg("path", { d: `M${start}Q${via.x} ${via.y} ${end}`, "stroke-dasharray": replica === 0 ? null : "6 3" }),
    svg("polygon", { points: "3,0 -8,5.5 -8,-5.5", transform: `translate(${end}) rotate(${angle})` }));
}
