// @ts-check
// "Be the network" in each topic: buttons that break the broken node, and none that break the fixed one. Needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Store } from "../engine/manual/store.js";
import { hasSerialOrder } from "../site/cluster/order.js";
import { startPython } from "./engine.mjs";
import { FIGURES, javascript, play, playRandomly, press } from "./game.mjs";

/** The number of random games per topic. */
const SEEDS = Number(process.env.QUIPU_GAMES ?? 4);

/** A goal of this many characters fits into one line of the figure, on a screen of 1280 pixels. */
const GOAL_LENGTH = 56;

/** An add at n0 that reads and swaps, and is confirmed. */
const ADD = "+1 at n0, Deliver 1, Deliver 2, Deliver 3, Deliver 4";
const STALE_SWAP = `${ADD}, Read at n1, Stale 5, Deliver 6, Stale 7, Deliver 8`;

/**
 * The buttons that reach each topic's goal, and the verdict on its broken node.
 * @type {Record<string, [string, string]>}
 */
const ATTACKS = {
  "lost-update": ["+1 at n0, +1 at n0, Deliver 1, Deliver 2, Check", "n0 shows 1, but should show 2."],
  "stale-reads": [`${ADD}, Read at n1, Stale 5, Deliver 6`, "n1 has answered 0, but the sum was 1."],
  "compare-and-swap": ["+1 at n0, +1 at n1, Deliver 1, Deliver 2, Check", "n0 shows 1, but should show 2."],
  fences: [STALE_SWAP, "n1 has answered 0, but the sum was 1."],
  versioned: [`${ADD}, +1 at n1, Deliver 5, Deliver 6, Deliver 7, Deliver 8, Read at n0, Stale 9, Deliver 10, Stale 11, Deliver 12`, "n0 has answered 1, but the sum was 2."],
  "key-per-node": [STALE_SWAP, "n1 has answered 0, but the sum was 1."],
  maximum: ["+1 at n0, +1 at n1, Check", "n0 shows 1, but should show 2."],
  "g-counter": ["+1 at n0, Drop 1, Check", "n1 shows 0, but should show 1."],
  implement: ["+1 at n0, Check", "n0 shows 0, but should show 1."],
  laws: ["+1 at n0, Check", "n0 shows 8e118, but should show 1."],
  "pn-counter": ["+1 at n0, Timer at n0, Deliver 1, −1 at n0, Check", "n0 shows 1, but should show 0."],
  gossip: ["+1 at n0, Check", "n2 shows 0, but should show 1."],
  retries: ["+1 at n0, Deliver 1, Deliver 2, Deliver 3, Drop 4, Check", "n0 shows 2, but should show 1."],
  official: [`${ADD}, +1 at n1, Deliver 5, Deliver 6, Deliver 7, Deliver 8, Read at n0, Stale 9, Deliver 10, Stale 11, Deliver 12`, "n0 has answered 1, but the sum was 2."],
  "or-set": ["+ tea at n0, Timer at n0, Deliver 1, − tea at n0, Check", "n0 shows tea, but should show nothing."],
  "mv-register": ["Write at n0, Write at n1, Check", "n0 shows gold, but should show gold, green."],
  text: ["Type at n0, Type at n1, Check", "n0 shows “ba”, but n1 shows “ab”."],
  cart: ["+ milk at n0, + milk at n1, Check", "n0 shows milk 1, but should show milk 2."],
  amnesia: ["+1 at n0, Timer at n0, Deliver 1, Restart at n0, +1 at n0, Check", "n0 shows 1, but should show 2."],
  "read-your-writes": ["+1 at n0, Read at n1", "n1 has answered 0, but the sum was 1."],
  "unique-viewers": ["+ Ana at n0, + Ana at n1, Check", "n0 shows 2, but should show 1."],
  "total-views": ["Late view at n0, Report again at n0, Check", "n0 shows A 2, B 0, but should show A 1, B 0."],
  stock: ["+1 at n0, Timer at n0, Deliver 1, −1 at n0, −1 at n1", "The nodes have sold 2 items from a stock of 1."],
  locks: ["+1 at n0, +1 at n1, Deliver 1, Deliver 2, Check", "n0 shows 1, but should show 2."],
  linearizability: ["Move at n0, Deliver 1, Deliver 2, Read at n1, Stale 3, Deliver 4", "No single copy could have given these answers."],
  transactions: ["Ana off at n0, Ben off at n1, Deliver 1, Deliver 2, Check", "No order of the transactions gives these answers."],
  logs: ["Append at n0, Append at n1, Deliver 1, Deliver 2, Check", "A and B have both got offset 0."],
  "local-reads": ["+1 at n0, Check", "n1 shows 0, but should show 1."],
  "shared-integer": ["+1 at n0, +1 at n1, Check", "n0 shows 1, but should show 2."],
  "tick-only": ["+1 at n0, Check", "n1 shows 0, but should show 1."],
  "half-merged": ["−1 at n0, Check", "n1 shows 0, but should show -1."],
  "fixed-point": ["+29 at n0, Check", "n0 shows 28, but should show 29."],
};

for (const [name, topic] of Object.entries(FIGURES)) {
  const [broken, fixed] = [javascript(topic.start.javascript), javascript(topic.solution.javascript)];

  test(`${name}: the same moves break the broken node, and not the fixed one`, async () => {
    const [buttons, text] = ATTACKS[name] ?? assert.fail("A topic needs moves that break its broken node.");
    assert.ok((topic.cluster.game?.goal.length ?? Infinity) <= GOAL_LENGTH, "the goal is missing or too long");
    const moves = await press(topic, broken, buttons);
    const { verdict } = await play(topic, broken, moves);
    assert.deepEqual([verdict?.isBroken, verdict?.text], [true, text]);

    assert.notEqual((await play(topic, fixed, moves)).verdict?.isBroken, true);
    assert.equal((await play(topic, fixed, [...moves, { kind: "settle" }])).verdict?.isBroken, false);
    assert.equal((await play(topic, broken, [{ kind: "settle" }])).verdict?.isBroken, false);
  });

  test(`${name}: random moves never break the fixed node`, async () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      const { verdict } = await playRandomly(topic, fixed, seed);
      assert.equal(verdict?.isBroken, false, `seed ${seed}: ${verdict?.text}`);
    }
  });
}

/** @type {(name: string, version: "start" | "solution", buttons: string) => Promise<any>} */
async function verdictAfter(name, version, buttons) {
  const [topic, program] = [FIGURES[name], javascript(FIGURES[name][version].javascript)];
  return (await play(topic, program, await press(topic, program, buttons))).verdict;
}

test("a rule allows what its topic allows", async () => {
  const allowed = [
    ["amnesia", "+1 at n0, Restart at n0, Check"],
    ["tick-only", "+1 at n0, Timer at n0, Drop 1, Check"],
    ["stock", "+1 at n0, −1 at n0, −1 at n0, Check"],
    ["maximum", "+1 at n0, Read at n1, Check"],
    ["linearizability", "Move at n0, Deliver 1, Read at n1, Stale 3, Deliver 4, Check"],
    ["transactions", "Ana off at n0, Check, Ben off at n1, Check"],
  ];
  for (const [name, buttons] of allowed) assert.equal((await verdictAfter(name, "start", buttons)).isBroken, false, name);
});

test("only an adversary puts a change into the past, and only where it contradicts no answer", () => {
  for (const isAdversary of [false, true]) {
    const store = new Store(isAdversary);
    store.serve("n0", { type: "cas", key: "sum", from: 0, to: 1, create_if_not_exists: true }, false);
    assert.equal(store.canBeStale("n1", { type: "read", key: "sum" }), true);
    assert.equal(store.canBeStale("n1", { type: "write", key: "fence", value: 1 }), isAdversary);
    assert.equal(store.canBeStale("n1", { type: "cas", key: "sum", from: 0, to: 2, create_if_not_exists: true }), false);
    assert.equal(store.canBeStale("n0", { type: "read", key: "sum" }), false);
  }
});

test("a register may not go back to an old value, and a search that is too long gives up", () => {
  /** @type {(kind: "r" | "w", value: unknown, began: number, ended: number) => import("../site/cluster/order.js").Transaction} */
  const one = (kind, value, began, ended) => ({ operations: [[kind, "", value]], began, ended, isCertain: true });
  assert.equal(hasSerialOrder([one("w", 1, 0, 9), one("r", 0, 1, 2), one("r", 1, 3, 4)], 0), true);
  assert.equal(hasSerialOrder([one("w", 1, 0, 9), one("r", 1, 1, 2), one("r", 0, 3, 4)], 0), false);
  assert.equal(hasSerialOrder([...Array.from({ length: 30 }, (_, value) => one("w", value, 0, 1)), one("r", -1, 2, 3)], 0), null);
});

test("Python plays the same moves as JavaScript, with the same calls for each request", async () => {
  await startPython();
  for (const topic of [FIGURES["or-set"], FIGURES["compare-and-swap"]]) {
    const expected = await playRandomly(topic, javascript(topic.solution.javascript), 1);
    const actual = await playRandomly(topic, { language: "python", source: topic.solution.python }, 1);
    assert.deepEqual([actual.verdict, actual.calls], [expected.verdict, expected.calls]);
  }
});
