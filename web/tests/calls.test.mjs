// @ts-check
// The figure of a topic with a store: the requests with their calls, and the table of a call. Needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { played } from "../posters.mjs";
import { compare } from "../site/cluster/call-table.js";
import { callOf } from "../site/cluster/calls.js";
import { sceneOfStory, traceOfStory } from "../site/cluster/film.js";
import { cardsAt } from "../site/cluster/requests.js";
import { eventAt, prepare, storesOf } from "../site/cluster/trace.js";
import { short } from "../site/cluster/words.js";
import { calls } from "./engine.mjs";
import { FIGURES, javascript, play, press } from "./game.mjs";

/** @typedef {import("../site/types.d.ts").StoreCall} StoreCall */

const simulator = { call: (/** @type {string} */ name, /** @type {any[]} */ ...args) => calls[name](...args) };

/** @type {(name: string, version: "start" | "solution") => Promise<any>} */
const scene = async (name, version) => (await played(simulator, FIGURES[name][version].javascript, FIGURES[name].cluster)).prepared;

/** @type {(trace: any, node: string, time: number) => string[]} */
const cards = (trace, node, time) => cardsAt(trace, node, time).cards.map(({ letter, title, lines }) =>
  [`${letter} ${title}`, ...lines.map(({ verb, value }) => [verb, value].join(" ").trim())].join("; "));

/** Returns the table that a figure shows at a time, in words. */
function table(/** @type {any} */ trace, /** @type {number} */ time) {
  const call = callOf(trace.calls, eventAt(trace, time) ?? assert.fail("no event")) ?? assert.fail("no call");
  const { columns, word, detail } = compare(call, ({ request }) => trace.letters.get(request)) ?? assert.fail("no table");
  return [...columns.map(({ title, value }) => `${title} ${short(value ?? "nothing")}`), word, detail].filter(Boolean).join("; ");
}

test("the first figure shows both adds, what each has read, and one write over the other", async () => {
  const trace = await scene("lost-update", "start");
  assert.deepEqual(cards(trace, "n0", 200), ["A add 1 …; reading sum", "B add 1 …; reading sum"]);
  assert.deepEqual(cards(trace, "n0", 320), ["A add 1 …; read sum: nothing; writing sum: 1", "B add 1 …; read sum: nothing; writing sum: 1"]);
  assert.equal(table(trace, 340), "read nothing; before nothing; after 1; new");
  assert.equal(table(trace, FIGURES["lost-update"].cluster.moment ?? 0), "read nothing; before 1; after 1; overwritten; B never saw A's write");
  assert.deepEqual(cards(trace, "n0", 930), ["A add 1 ✓; read sum: nothing; wrote sum: 1", "B add 1 ✓; read sum: nothing; wrote sum: 1", "C read: 1; read sum: 1; should be 2"]);
});

test("the table tells a refused swap, a stale read, and a swap in an old state", async () => {
  assert.equal(table(await scene("compare-and-swap", "solution"), 440), "expected 0; before 1; after 1; refused; it is not 0");
  const versioned = await scene("versioned", "start");
  assert.equal(table(versioned, 1330), "held 2; read 1; stale; from an old state");
  assert.equal(table(versioned, 1450), "expected 1; before 2; after 2; accepted; by an old state");
});

for (const [name, { start }] of Object.entries(FIGURES).filter(([, { start }]) => storesOf({ source: start.javascript }).length > 0)) {
  test(`${name}: each call belongs to an open request at its node, and the fixed node overwrites nothing`, async () => {
    for (const version of /** @type {const} */ (["start", "solution"])) {
      const trace = await scene(name, version);
      assert.equal(trace.calls.length > 0, storesOf({ source: FIGURES[name][version].javascript }).length > 0);

      for (const call of /** @type {StoreCall[]} */ (trace.calls)) {
        const request = trace.requests[call.node].find((/** @type {any} */ { index }) => index === call.request);
        assert.ok(request && request.at <= call.sent && call.sent < (request.answer?.at ?? Infinity), JSON.stringify(call.body));
        if (FIGURES[name][version] !== start) assert.notEqual(compare(call, () => "")?.word, "overwritten");
      }
    }
  });
}

test("by hand, each call stays with its request in any order of answers", async () => {
  const [topic, program] = [FIGURES["lost-update"], javascript(FIGURES["lost-update"].start.javascript)];
  const moves = await press(topic, program, "+1 at n0, +1 at n0, Deliver 1, Deliver 2, Deliver 4, Deliver 5, Deliver 6, Deliver 3, Deliver 7");
  const trace = await play(topic, program, moves);
  assert.deepEqual(cards(trace, "n0", moves.length), ["A add 1 …; read sum: nothing; writing sum: 1", "B add 1 ✓; read sum: nothing; wrote sum: 1"]);
  assert.equal(table(trace, moves.length), "read nothing; before 1; after 1; overwritten; A never saw B's write");
});

test("a failing run shows the overwrite at its marked step", async () => {
  for (const task of /** @type {any[]} */ ([FIGURES["lost-update"], FIGURES["compare-and-swap"]])) {
    const program = javascript(task.start.javascript);
    for (const failure of [(await calls.search(program, task)).failure, await calls.shrink(program, { seed: 0, ...task.options })]) {
      const setup = sceneOfStory(failure);
      const trace = prepare(traceOfStory(failure, await calls.reenact(program, failure)), setup, program);
      assert.match(table(trace, setup.moment), /overwritten; [A-Z] never saw [A-Z]'s write$/);
    }
  }
});
