// @ts-check
// The panel of a solved task.

import { h, prose } from "./dom.js";
import { next } from "./tasks.js";

/**
 * The techniques of `quipu_lessons::grade` that describe a solution other than the reference.
 * @type {Record<string, string>}
 */
const DESCRIPTIONS = {
  "compare-and-swap": "A compare-and-swap loop: the store refuses a change that is based on an old sum.",
  fence: "A fence: each read writes to the store first.",
  lock: "A distributed lock: the nodes take turns to change the sum.",
  "key-per-node": "One key per node: no two nodes write the same key.",
  "g-counter": "A G-Counter: one count per node, merged by maximum.",
  "pn-counter": "A PN-Counter: increments and decrements are counted separately, and merged by maximum.",
  "eager-push": "Eager push: each add is sent to all peers at once.",
  "anti-entropy": "Anti-entropy: the nodes keep exchanging their state in rounds.",
  tombstones: "An OR-Set with tombstones: its messages grow with each removal.",
};

/**
 * Names what was built, why it works, what to say about it, and its limits.
 *
 * The task's texts describe its reference solution. They are presented as the reader's work only if the reader's
 * node was observed to use the same techniques.
 * @param {import("./types.d.ts").Task} task
 * @param {string[]} [observed] The techniques of the node that has just run. Missing on a later visit.
 */
export function solvedPanel(task, observed) {
  const after = next(task.slug);
  const isLikeReference = observed !== undefined && (task.techniques ?? []).every((name) => observed.includes(name));
  return h("section", { class: "solved-panel", "aria-label": "Solved task" },
    h("p", { class: "solved-mark" }, "Solved"),
    observed && h("h3", {}, "What you have built"),
    observed && !isLikeReference && ownApproach(observed),
    !isLikeReference && h("h3", {}, "The reference solution"), prose(task.built),
    task.why && [h("h3", {}, isLikeReference ? "Why it works" : "Why the reference solution works"), prose(task.why)],
    h("h3", {}, "Say it in an interview"), h("blockquote", {}, prose(task.say)),
    h("h3", {}, isLikeReference ? "What it does not do" : "What the reference solution does not do"), prose(task.limits),
    h("a", { class: "button main", href: after.href }, `Next: ${after.title}`));
}

/** @param {string[]} observed */
function ownApproach(observed) {
  const descriptions = observed.flatMap((name) => DESCRIPTIONS[name] ?? []);
  const lines = descriptions.length > 0 ? descriptions : ["A node that does the task in its own way."];
  return h("div", { class: "prose" }, lines.map((line) => h("p", {}, line)));
}
