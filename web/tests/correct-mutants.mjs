// @ts-check
// Checks the judge with mutants: each one is refused, or listed here with the reason why it is correct.

import assert from "node:assert/strict";

import { solves, verdictOn } from "./judge.mjs";
import { mutantsOf } from "./mutants.mjs";

/** Few runs suffice: the search and the scripted scenes must refuse what only a rare run would. */
const SEEDS = 3;

/**
 * The mutants that solve their tasks.
 * @type {{ tasks: string[], names: string[], reason: string }[]}
 */
const CORRECT = [
  {
    tasks: ["stale-reads", "compare-and-swap", "official", "locks"],
    names: ['without if (error.code !== "precondition-failed") throw error;'],
    reason: "The store is always reachable in these tasks, so a swap has no other error.",
  },
  {
    tasks: ["locks"],
    names: ['without if (error.code !== "precondition-failed") throw error; (2)'],
    reason: "The counters that swap can always reach the store.",
  },
  { tasks: ["stale-reads"], names: ["s.reads += 1 → s.reads -= 1"], reason: "The value of each fence is still new." },
  {
    tasks: ["stale-reads"],
    names: ['cx.write("fresh", `${cx.me} ${s.reads}`) → cx.write(`${cx.me} ${s.reads}`, "fresh")'],
    reason: "Each fence creates a new key, which also changes the store. It only wastes space.",
  },
  { tasks: ["official"], names: ["old.version + 1 → old.version - 1"], reason: "Each version is still new." },
  {
    tasks: ["official"],
    names: ["old.sum + delta → old.sum (2)", "old.sum + delta → old.sum - delta (2)"],
    reason: "Only reads use the returned sum, and their delta is 0.",
  },
  {
    tasks: ["implement"],
    names: [
      'without cx.reply(event, { type: "combine_ok", value: merge(event.a, event.b) });',
      '{ type: "combine_ok", value: merge(event.a, event.b) } → { value: merge(event.a, event.b) }',
      '{ type: "combine_ok", value: merge(event.a, event.b) } → { type: "combine_ok" }',
      'cx.reply(event, { type: "combine_ok", value: merge(event.a, event.b) }) → cx.reply({ type: "combine_ok", value: merge(event.a, event.b) }, event)',
    ],
    reason: "The counter is unchanged. Answering `combine` is optional in this task, so that a node may keep its state in another form.",
  },
  {
    tasks: ["implement"],
    names: ["merge(s.counts, event.counts) → merge(event.counts, s.counts)", "merge(event.a, event.b) → merge(event.b, event.a)"],
    reason: "The merge is commutative.",
  },
  {
    tasks: ["three-laws"],
    names: [
      "mergeLikes(s.counts, event.counts) → mergeLikes(event.counts, s.counts)",
      "MERGES[event.field](event.a, event.b) → MERGES[event.field](event.b, event.a)",
    ],
    reason: "The merges are commutative.",
  },
  { tasks: ["three-laws"], names: ["b.text > a.text → b.text <= a.text", "b.text > a.text → a.text > b.text"], reason: "The smaller text breaks a tie just as well." },
  {
    tasks: ["three-laws"],
    names: ["b.text > a.text → b.text >= a.text", "order.indexOf(b) > order.indexOf(a) → order.indexOf(b) >= order.indexOf(a)"],
    reason: "Of two equal values, either one may win.",
  },
  { tasks: ["three-laws"], names: ["b.time > a.time → b.time >= a.time"], reason: "The line before has handled equal times." },
  { tasks: ["pn-counter", "gossip", "half-merged"], names: ["event.delta > 0 → event.delta >= 0"], reason: "Adding 0 changes neither half." },
  {
    tasks: ["or-set", "mv-register", "cart"],
    names: ["seen[node] ?? 0 → seen[node]"],
    reason: "Numbers start at 1, so the comparison is false for `undefined` as it is for 0.",
  },
  {
    tasks: ["text"],
    names: ["{ text, after: last, deleted: false } → { text, after: last }"],
    reason: "A missing `deleted` counts as false.",
  },
  {
    tasks: ["text"],
    names: ['{ type: "error", code: 22, text: "beyond the end of the text" } → { type: "error", code: 22 }'],
    reason: "The text of an error is optional.",
  },
  { tasks: ["text"], names: ["a < b → a >= b", "a < b → a <= b", "a < b → b < a"], reason: "Names are distinct, and either order breaks a tie alike on all nodes." },
  {
    tasks: ["cart"],
    names: ["{ product: event.product, quantity: event.quantity, isSet: false, } → { product: event.product, quantity: event.quantity }"],
    reason: "A missing `isSet` counts as false.",
  },
  {
    tasks: ["locks"],
    names: ['{ likes: "crdt", orders: "optimistic", invoices: "lock" } → { likes: "crdt", orders: "optimistic" }'],
    reason: "The lock is the default.",
  },
  {
    tasks: ["locks"],
    names: [
      "without await cx.sleep(2 + 8 * cx.random());", "await cx.sleep(2 + 8 * cx.random()) → cx.sleep(2 + 8 * cx.random())",
      "2 + 8 * cx.random() → 2", "2 + 8 * cx.random() → 8 * cx.random()",
    ],
    reason: "The pause only saves requests. Each try still waits for the store.",
  },
  {
    tasks: ["locks"],
    names: ['await store.write("lock", "free") → store.write("lock", "free")'],
    reason: "The sum is saved by then, so the reply need not wait for the release.",
  },
  {
    tasks: ["locks"],
    names: ["await prepare(store, counter, total) → prepare(store, counter, total)", 'await store.write("printer", number) → store.write("printer", number)'],
    reason: "Each invoice is still sent to the printer once, with its own number, before that is saved. The printer never fails.",
  },
  {
    tasks: ["locks"],
    names: [
      "without await prepare(store, counter, old + delta);", "await prepare(store, counter, old + delta) → prepare(store, counter, old + delta)",
      "old + delta → old", "old + delta → delta", "old + delta → old - delta",
      'without await prepare(cx.kv("lin-kv"), counter, total);', 'await prepare(cx.kv("lin-kv"), counter, total) → prepare(cx.kv("lin-kv"), counter, total)',
      "prepare(store, counter, old + delta) → prepare(counter, store, old + delta)",
      "prepare(store, counter, old + delta) → prepare(store, old + delta, counter)",
      'prepare(cx.kv("lin-kv"), counter, total) → prepare(counter, cx.kv("lin-kv"), total)',
      'prepare(cx.kv("lin-kv"), counter, total) → prepare(cx.kv("lin-kv"), total, counter)',
    ],
    reason: "These calls of `prepare` do nothing, because invoices take the lock.",
  },
];

/**
 * Returns the part of the grading that refuses a program, or `accepted`.
 * @param {string} source
 * @param {import("../site/types.d.ts").Task} task
 */
async function fateOf(source, task) {
  const { verdict, runs, failure } = await verdictOn(source, task, SEEDS);
  return verdict === "solved" ? "accepted" : failure && runs === 0 ? "search" : "later";
}

/**
 * Checks that exactly the listed mutants of a task's solution solve it.
 * @param {import("../site/types.d.ts").Task} task
 * @param {(mutant: import("./mutants.mjs").Mutant) => Promise<boolean | undefined>} accepts returns undefined to skip a mutant
 */
async function check(task, accepts) {
  const listed = CORRECT.filter(({ tasks }) => tasks.includes(task.name)).flatMap(({ names }) => names);
  const all = mutantsOf(task.solution.javascript);
  assert.deepEqual(listed.filter((name) => !all.some((mutant) => mutant.name === name)), [], "these listed mutants do not exist");

  const wrong = [];
  for (const mutant of all) {
    const isAccepted = await accepts(mutant);
    if (isAccepted === !listed.includes(mutant.name)) wrong.push(`${isAccepted ? "accepted" : "refused, but listed as correct"}: ${mutant.name}`);
  }
  assert.deepEqual(wrong, []);
}

/**
 * Checks the mutants with some kinds of change.
 * @param {import("../site/types.d.ts").Task} task
 * @param {string[]} operators
 */
export const checkMutants = (task, operators) =>
  check(task, async ({ operator, source }) => (operators.includes(operator) ? solves(source, task, SEEDS) : undefined));

/**
 * Checks all mutants, each with the search first, and reports how many each part of the grading refuses.
 * @param {import("../site/types.d.ts").Task} task
 * @param {(line: string) => void} report
 */
export async function checkAllMutants(task, report) {
  const counts = { search: 0, later: 0, accepted: 0 };
  try {
    await check(task, async ({ source }) => {
      const fate = await fateOf(source, task);
      counts[fate] += 1;
      return fate === "accepted";
    });
  } finally {
    report(`refused by the search: ${counts.search}, refused later: ${counts.later}, accepted: ${counts.accepted}`);
  }
}
