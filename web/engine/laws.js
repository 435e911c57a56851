// @ts-check
// Tries the three laws of merging on small values, and returns an equation for each broken one.

/**
 * A law that a function breaks, with an example.
 * @typedef {object} BrokenLaw
 * @property {"idempotent" | "commutative" | "associative"} law
 * @property {Record<string, any>} values the values of `a`, `b` and `c`
 * @property {string} left the left side of the equation
 * @property {string} right
 * @property {[any, any]} results the results of both sides
 */

/** @typedef {keyof typeof DOMAINS} Domain */

/** The values to try, simple ones first. */
export const DOMAINS = {
  numbers: [1, 2, 5, 0],
  counts: [{ n0: 1 }, { n1: 2 }, { n0: 3 }, { n0: 2, n1: 1 }, {}],
};

/** @typedef {(a: any, b: any) => any} Merge A merge that leaves its arguments unchanged. */

/**
 * Receives a node's `merge` and copies of its arguments before each call. If it returns an index, the call is
 * skipped, and the argument with that index is the result.
 * @typedef {(merge: Merge, args: any[]) => number | undefined} MergeWatcher
 */

/**
 * The laws. `count` is the number of values in the equation, and `compute` returns the results of its two sides.
 * @type {Record<BrokenLaw["law"], { count: number, sides: [string, string], compute: (merge: Merge, a: any, b: any, c: any) => [any, any] }>}
 */
export const LAWS = {
  idempotent: { count: 1, sides: ["merge(a, a)", "a"], compute: (merge, a) => [merge(a, a), a] },
  commutative: { count: 2, sides: ["merge(a, b)", "merge(b, a)"], compute: (merge, a, b) => [merge(a, b), merge(b, a)] },
  associative: {
    count: 3, sides: ["merge(a, merge(b, c))", "merge(merge(a, b), c)"],
    compute: (merge, a, b, c) => [merge(a, merge(b, c)), merge(merge(a, b), c)],
  },
};

/**
 * Returns a text that is equal for equal values, whatever the order of their keys.
 * @param {any} value
 * @returns {string}
 */
export function canonical(value) {
  return JSON.stringify(value, (_, item) => {
    if (typeof item === "bigint") return String(item);
    if (item instanceof Set) return [...item].map(canonical).sort();
    if (!item || typeof item !== "object" || Array.isArray(item)) return item;
    const entries = item instanceof Map ? [...item] : Object.entries(item);
    return entries.sort(([one], [other]) => (String(one) < String(other) ? -1 : 1));
  });
}

/**
 * Returns a deep copy of a state. An instance keeps its class.
 * @param {any} value
 */
export function copyOf(value) {
  if (!value || typeof value !== "object") return value;
  return Object.setPrototypeOf(structuredClone(value), Object.getPrototypeOf(value));
}

/**
 * Returns all lists of `length` of the values, the ones with different values first.
 * @param {any[]} values
 * @param {number} length
 * @returns {any[][]}
 */
function choices(values, length) {
  const all = length === 0 ? [[]] : choices(values, length - 1).flatMap((list) => values.map((value) => [...list, value]));
  const repeated = (/** @type {any[]} */ list) => list.length - new Set(list).size;
  return all.sort((one, other) => repeated(one) - repeated(other));
}

/**
 * Returns the first example in which a function breaks a law, or null.
 * @param {Merge} merge
 * @param {BrokenLaw["law"]} law
 * @param {any[]} domain the values to try
 * @returns {BrokenLaw | null}
 */
export function counterexample(merge, law, domain) {
  const { count, sides: [left, right], compute } = LAWS[law];
  for (const [a, b, c] of choices(domain, count)) {
    const results = compute(merge, a, b, c);
    if (canonical(results[0]) === canonical(results[1])) continue;
    return { law, values: Object.fromEntries(Object.entries({ a, b, c }).slice(0, count)), left, right, results };
  }
  return null;
}

/**
 * Returns the laws that a function breaks, each with its simplest example.
 * @param {Merge} merge
 * @param {any[]} values
 */
export function brokenLaws(merge, values) {
  const laws = /** @type {BrokenLaw["law"][]} */ (Object.keys(LAWS));
  return laws.map((law) => counterexample(merge, law, values)).filter((found) => found !== null);
}
