// @ts-check
// The three laws of merging: the argument for the maximum, step by step, beside the merges that break each law.

import { LAWS, counterexample } from "./counterexample.js";
import { h } from "./dom.js";

/** @type {[string, (a: number, b: number) => number][]} */
const MERGES = [
  ["max(a, b)", (a, b) => Math.max(a, b)],
  ["a + b", (a, b) => a + b],
  ["b", (_, b) => b],
  ["the mean of a and b", (a, b) => Math.floor((a + b) / 2)],
];

/** The values that are tried. */
const VALUES = [0, 1, 2, 3, 4, 5, 6, 7];

/**
 * The meaning of each law for messages, and the reasons why the maximum obeys it.
 * @type {{ law: keyof typeof LAWS, means: string, steps: string[] }[]}
 */
const ARGUMENTS = [
  {
    law: "commutative", means: "Messages may overtake each other.",
    steps: ["The maximum of two numbers is the larger one.", "Which one is larger does not depend on their order.", "So both sides are the same number."],
  },
  {
    law: "associative", means: "Nodes may forward what they have merged.",
    steps: ["The left side is one of the three numbers, and none of the others is larger.", "The same is true of the right side.", "Three numbers have only one largest value, so both sides are equal."],
  },
  {
    law: "idempotent", means: "Messages may arrive twice.",
    steps: ["The maximum of a and a is a.", "So a state that arrives again changes nothing."],
  },
];

/** The values of a counterexample, such as `a = 1, b = 2`.
 * @param {import("./counterexample.js").BrokenLaw} broken
 */
const givenValues = ({ values }) => Object.entries(values).map(([name, value]) => `${name} = ${value}`).join(", ");

/** Two expressions that should be equal, with their results.
 * @param {import("./counterexample.js").BrokenLaw} broken
 */
function equation({ left, right, results }) {
  return h("div", { class: "equation" }, [left, right].map((side, index) => h("code", {}, `${side} = ${results[index]}`)));
}

/** The three laws, each with its argument and its tests, which run now. */
export function lawsArgued() {
  return h("section", { class: "laws-argued" }, h("h2", {}, "Why the maximum obeys all three laws"),
    h("p", {}, "A G-Counter merges entry by entry, so it is enough to look at one number. The tests beside each argument have just tried all numbers up to 7."),
    ARGUMENTS.map(({ law, means, steps }) => h("div", { class: "argument" },
      h("div", {}, h("h3", {}, `${law[0].toUpperCase()}${law.slice(1)}`), h("p", { class: "hint" }, means), h("ol", {}, steps.map((step) => h("li", {}, step)))),
      h("ul", { class: "tests" }, MERGES.map(([words, merge]) => {
        const broken = counterexample(merge, law, VALUES);
        return h("li", { class: broken ? "bad" : "good" }, h("b", {}, words),
          broken ? [` breaks it with ${givenValues(broken)}`, equation(broken)] : ` obeys it in all ${VALUES.length ** LAWS[law].count} cases`);
      })))),
    h("p", {}, "Together, the laws make the result depend only on which states have arrived, not on their order, their route or how often they arrived. One more condition is needed: an add may only increase its entry, so that no later merge can undo it."));
}
