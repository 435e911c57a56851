// @ts-check
// Checks the judge with mutants: each one is refused, or listed here with the reason why it is correct.

import assert from "node:assert/strict";

import { solves } from "./judge.mjs";
import { mutantsOf } from "./mutants.mjs";

/** Few runs suffice: the scripted scenes must refuse what only a rare run would. */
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
  { tasks: ["official"], names: ["old.turn + 1 → old.turn - 1"], reason: "Each turn is still new." },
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
    ],
    reason: "The counter is unchanged. Answering `combine` is optional in this task, so that a node may keep its state in another form.",
  },
  { tasks: ["three-laws"], names: ["b.text > a.text → b.text <= a.text"], reason: "The smaller text breaks a tie just as well." },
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
  { tasks: ["text"], names: ["a < b → a >= b", "a < b → a <= b"], reason: "Names are distinct, and either order breaks a tie alike on all nodes." },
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
    ],
    reason: "These calls of `prepare` do nothing, because invoices take the lock.",
  },
];

/**
 * Checks that exactly the listed mutants of a task's solution solve it.
 * @param {import("../site/types.d.ts").Task} task
 * @param {string[]} [operators] the kinds of change; all by default
 */
export async function checkMutants(task, operators) {
  const listed = CORRECT.filter(({ tasks }) => tasks.includes(task.name)).flatMap(({ names }) => names);
  const all = mutantsOf(task.solution.javascript);
  assert.deepEqual(listed.filter((name) => !all.some((mutant) => mutant.name === name)), [], "these listed mutants do not exist");
  assert.ok(await solves(task.solution.javascript, task, SEEDS), "the solution itself is refused");

  const wrong = [];
  for (const { operator, name, source } of all) {
    if (operators && !operators.includes(operator)) continue;
    const isAccepted = await solves(source, task, SEEDS);
    if (isAccepted !== listed.includes(name)) wrong.push(`${isAccepted ? "accepted" : "refused, but listed as correct"}: ${name}`);
  }
  assert.deepEqual(wrong, []);
}
