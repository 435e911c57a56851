// @ts-check
// Watches how a node calls its function `merge`.
//
// The laws are tested on the values that the node really merges, so its state may have any form: an object, an
// array, a `Map`.

import { DOMAINS, brokenLaws, canonical } from "./laws.js";
import { add, read, unlessNodeFails } from "./scenes.js";

/**
 * @typedef {import("./scenes.js").Stage} Stage
 * @typedef {import("./laws.js").Merge} Merge
 */

/** The largest number of observed values to try. Associativity takes the third power of it. */
const VALUES_MAX = 8;

/** Concurrent adds with small deltas, which make readable counterexamples. */
const ADDS = [add(50, "n0", 1), add(50, "n1", 2), add(450, "n0", 2), add(450, "n2", 5)];

const kindOf = (/** @type {any} */ value) => Object.prototype.toString.call(value);

/**
 * Tests the laws on the `merge` that the node calls. If it calls none, tests its top-level `merge` on `domain`.
 * @param {Stage} stage
 * @param {import("./laws.js").Domain} domain
 * @returns {{ broken: import("./laws.js").BrokenLaw[] | null, isCalled: boolean }} `broken` is null if there is no
 *   `merge` that combines two values of the same form.
 */
export function observeMerge(stage, domain) {
  const calls = mergeCalls(stage);
  const isCalled = calls.length > 0;
  try {
    const merge = isCalled ? calls[0].merge : stage.program.merge();
    const values = isCalled ? valuesOf(calls.map(({ args }) => args)) : DOMAINS[domain];
    return { broken: merge && values.length > 0 ? brokenLaws(merge, values) : null, isCalled };
  } catch (error) {
    if (error instanceof WebAssembly.RuntimeError) throw error;
    return { broken: null, isCalled };
  }
}

/**
 * Returns the calls of `merge` up to the end of a short run, or up to the node's first error.
 * @param {Stage} stage
 */
function mergeCalls(stage) {
  /** @type {{ merge: Merge, args: any[] }[]} */
  const calls = [];
  /** @type {import("./laws.js").MergeWatcher} */
  const onMerge = (merge, args) => void calls.push({ merge, args });
  unlessNodeFails(() => stage.play({ actions: ADDS, until: 3000, onMerge }), null);
  // A recursive merge keeps calling the watcher while its laws are tested.
  return [...calls];
}

/**
 * Returns the distinct arguments of the calls that have the same form as the first complete one.
 * @param {any[][]} calls
 */
function valuesOf(calls) {
  const pairs = calls.filter(([a, b]) => a !== undefined && a !== null && kindOf(a) === kindOf(b));
  const seen = pairs.flat().filter((value) => kindOf(value) === kindOf(pairs[0][0]));
  const all = typeof seen[0] === "number" ? [...DOMAINS.numbers, ...seen.filter(Number.isFinite)] : seen;
  return [...new Map(all.map((value) => [canonical(value), value])).values()].slice(0, VALUES_MAX);
}

/**
 * True if the counter goes wrong when `merge` is replaced by a function that returns one of its arguments.
 * @param {Stage} stage
 */
export function mergeIsUsed(stage) {
  const sum = ADDS.reduce((total, { request }) => total + request.delta, 0);
  const reads = stage.nodes.map((node) => read(3000, node));
  return [0, 1].some((argument) => unlessNodeFails(() => {
    const { replyTo } = stage.play({ actions: [...ADDS, ...reads], until: 3100, onMerge: () => argument });
    return reads.some((action) => replyTo(action)?.body.value !== sum);
  }, true));
}
