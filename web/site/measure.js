// @ts-check
// Measured properties of nodes. All figures come from runs on this page.

import { h } from "./dom.js";
import { getEngine } from "./engine.js";
import { table } from "./table.js";

/**
 * @typedef {{ title: string, program: import("./types.d.ts").Program, options: Record<string, any> }} Subject
 * @typedef {{ results: any, many: import("./types.d.ts").Progress }} Measured
 * @typedef {{ title: string, change?: Record<string, any>, value: (measured: Measured) => string }} Dimension
 */

/** @type {Record<string, string>} */
const NAMES = { locked: "Lock in the store", cas: "Compare-and-swap, plain reads", chain: "Compare-and-swap, also for reads", gossip: "CRDT, gossiped", lossy: "Read, add, write" };
const SEEDS = 100;

const number = (/** @type {any} */ value, unit = "") => (typeof value === "number" ? `${value.toFixed(1)}${unit}` : "–");
const wrong = (/** @type {Measured} */ { many }) => `${many.failed - many.unanswered} of ${many.done}`;
const unanswered = (/** @type {Measured} */ { many }) => `${many.unanswered} of ${many.done}`;
const median = (/** @type {Measured} */ { results }) => number(results["latency-ms"]?.add?.["0.5"], " ms");

/** Dimensions: a title, changes to the options, and the value from the results of one run and of many.
 * @type {Dimension[]}
 */
const BASIC = [
  { title: "Tests with a wrong result", value: wrong },
  { title: "Other tests with no answer in time", value: unanswered },
  { title: "Messages per operation", value: ({ results }) => number(results.net?.servers?.["msgs-per-op"]) },
  { title: "Add latency", value: median },
];
export const ALL = [
  ...BASIC,
  { title: "Add latency, servers 100 ms apart", change: { latency: 100, rate: 20 }, value: median },
  { title: "Tests with a wrong result, with decrements", change: { workload: "pn-counter" }, value: wrong },
];

/** A table of built-in nodes on the same test.
 * @param {string[]} nodes
 * @param {Record<string, any>} options
 */
export function measurements(nodes, options) {
  const subjects = nodes.map((node) => ({ title: NAMES[node], program: { builtin: node }, options }));
  const { cells, start } = measured(subjects, BASIC);
  const element = table(["", ...BASIC.map(({ title }) => title)], subjects.map(({ title }, row) => [title, ...cells[row]]), "Measured");
  whenSeen(element, start);
  return h("section", { class: "measured", "aria-label": "Measured" }, h("h2", {}, "Measured"),
    h("p", {}, "The same test for each approach, run just now in your browser. A correct counter can be too slow for its load, and then leaves requests without an answer in time."), element);
}

/**
 * Returns a cell for each subject and dimension. `start` measures and fills them, one after the other.
 * @param {Subject[]} subjects
 * @param {Dimension[]} dimensions
 */
export function measured(subjects, dimensions) {
  const cells = subjects.map(() => dimensions.map(() => h("span", { class: "value" }, "…")));
  const start = async () => {
    const engine = await getEngine();
    for (const [index, { program, options }] of subjects.entries()) {
      const measure = remembered(async (/** @type {Record<string, any> | undefined} */ change) => {
        const changed = { ...options, ...change };
        const [{ results }, many] = [await engine.test(program, { ...changed, seed: 1 }), await engine.explore(program, changed, SEEDS, () => {})];
        return { results, many };
      });
      for (const [column, { change, value }] of dimensions.entries()) cells[index][column].replaceChildren(value(await measure(change)));
    }
  };
  return { cells, start };
}

/** Calls a function once for each argument.
 * @template Argument, Result
 * @param {(argument: Argument) => Result} call
 * @returns {(argument: Argument) => Result}
 */
function remembered(call) {
  /** @type {Map<Argument, Result>} */
  const known = new Map();
  return (argument) => {
    if (!known.has(argument)) known.set(argument, call(argument));
    return /** @type {Result} */ (known.get(argument));
  };
}

/** Calls a function once, when the element is first visible.
 * @param {Element} element
 * @param {() => Promise<void>} act
 */
export function whenSeen(element, act) {
  const observer = new IntersectionObserver(([entry]) => {
    if (!entry.isIntersecting) return;
    observer.disconnect();
    act().catch((error) => {
      // The reader has left the page.
      if (error.name !== "AbortError") element.after(h("p", { class: "problem" }, `This could not be measured: ${error.message}`));
    });
  });
  observer.observe(element);
}
