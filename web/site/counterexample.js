// @ts-check
// Tries the three laws of merging on small numbers, for the figure that explains them.

/**
 * A law that a function breaks, with an example.
 * @typedef {object} BrokenLaw
 * @property {"idempotent" | "commutative" | "associative"} law
 * @property {Record<string, number>} values the values of `a`, `b` and `c`
 * @property {string} left the left side of the equation
 * @property {string} right
 * @property {[number, number]} results the results of both sides
 */

/** @typedef {(a: number, b: number) => number} Merge */

/**
 * The laws. `count` is the number of values in the equation, and `compute` returns the results of its two sides.
 * @type {Record<BrokenLaw["law"], { count: number, sides: [string, string], compute: (merge: Merge, a: number, b: number, c: number) => [number, number] }>}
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
 * Returns all lists of `length` of the values, the ones with different values first.
 * @param {number[]} values
 * @param {number} length
 * @returns {number[][]}
 */
function choices(values, length) {
  const all = length === 0 ? [[]] : choices(values, length - 1).flatMap((list) => values.map((value) => [...list, value]));
  const repeated = (/** @type {number[]} */ list) => list.length - new Set(list).size;
  return all.sort((one, other) => repeated(one) - repeated(other));
}

/**
 * Returns the first example in which a function breaks a law, or null.
 * @param {Merge} merge
 * @param {BrokenLaw["law"]} law
 * @param {number[]} domain the values to try
 * @returns {BrokenLaw | null}
 */
export function counterexample(merge, law, domain) {
  const { count, sides: [left, right], compute } = LAWS[law];
  for (const [a, b, c] of choices(domain, count)) {
    const results = compute(merge, a, b, c);
    if (results[0] === results[1]) continue;
    return { law, values: Object.fromEntries(Object.entries({ a, b, c }).slice(0, count)), left, right, results };
  }
  return null;
}
