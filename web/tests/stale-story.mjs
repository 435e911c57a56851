// @ts-check
// A counterexample in which a stale answer makes a node overwrite an add.

/**
 * @param {string} text
 * @param {[node: string, state: number, newest: number]} [step]
 * @returns {import("../site/types.d.ts").Line}
 */
export function line(text, step, guilty = false) {
  return { at: 0, text, guilty, messages: [], outcome: false, store: step && { node: step[0], state: step[1], newest: step[2] } };
}

/** @type {import("../site/types.d.ts").Story} */
export const STALE_STORY = {
  page: "",
  inputs: [],
  seeds: [],
  changes: [{ by: "n0", key: "sum", value: "1" }, { by: "n1", key: "sum", value: "2" }],
  story: [
    line("n0 reads sum: no such key", ["n0", 0, 0]),
    line("n0 writes 1 to sum", ["n0", 1, 1]),
    line("client c1 asks n1 to add 2"),
    line("n1 reads sum: no such key", ["n1", 0, 1], true),
    line("n1 writes 2 to sum", ["n1", 2, 2]),
    line("n1 reads sum: 2", ["n1", 2, 2]),
    line("n1 answers 2, but 3 was added"),
  ],
};
