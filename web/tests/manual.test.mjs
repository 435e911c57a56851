// @ts-check
// The figure without a browser: the table of a merge, moves by hand, and failing runs.

import assert from "node:assert/strict";
import { test } from "node:test";

import { reasonOf, rowsOf } from "../site/cluster/difference.js";
import { traceOfStory } from "../site/cluster/film.js";
import { prepare } from "../site/cluster/trace.js";
import { readTasks } from "../site/tasks.mjs";
import { calls } from "./engine.mjs";

/**
 * @typedef {import("../site/types.d.ts").Body} Body
 * @typedef {import("../site/types.d.ts").Move} Move
 */

const tasks = readTasks();
const task = (/** @type {string} */ name) => tasks.find(({ slug }) => slug === name) ?? assert.fail(name);
const javascript = (/** @type {string} */ source) => ({ language: "javascript", source });

/** @type {(before: Body, message: Body, after: Body, source?: string) => string[]} */
function table(before, message, after, source = "Math.max(a, b)") {
  const step = { at: 1, node: "n0", from: "n1", before, body: { type: "merge", ...message }, after };
  const trace = prepare({ messages: [], states: [], replies: [] }, { nodeCount: 2, actions: [] }, { source });
  return rowsOf(step, trace.nodes).map((row) => `${row.name}: ${Object.values(reasonOf(row, step, trace)).filter(Boolean).join(", ")}`);
}

test("only a program that takes the maximum is said to do so", () => {
  assert.deepEqual(table({ sum: 1 }, { sum: 2 }, { sum: 2 }), ["sum: max(1, 2)"]);
  assert.deepEqual(table({ sum: 1 }, { sum: 2 }, { sum: 2 }, "s.sum = event.sum;"), ["sum: overwritten"]);
  assert.deepEqual(table({ sum: 1 }, { sum: 2 }, { sum: 3 }), ["sum: 1 + 2"]);
  assert.deepEqual(table({ sum: 1 }, { sum: 2 }, { sum: 1 }), ["sum: ignored"]);
});

test("each tag has the reason that the causal contexts give", () => {
  const mine = { adds: { "n0-1": "a", "n0-2": "b" }, seen: { n0: 2, n1: 1 } };
  const received = { adds: { "n1-1": "c", "n1-2": "d" }, seen: { n0: 1, n1: 2 } };
  assert.deepEqual(table(mine, received, { adds: { "n0-2": "b", "n1-2": "d" }, seen: { n0: 2, n1: 2 } }), [
    "n0-1: removed, n1 has removed it", "n0-2: kept, n1 never saw it", "n1-1: declined, n0 has removed it", "n1-2: new, n0 never saw it",
    "n0: max(2, 1)", "n1: max(1, 2)",
  ]);
});

test("a message may name the state differently, and a state may have any shape", () => {
  for (const message of [{ theirs: { n1: 2 } }, { state: { counts: { n1: 2 } } }]) {
    assert.deepEqual(table({ counts: {} }, message, { counts: { n1: 2 } }), ["n1: max(0, 2)"]);
  }
  assert.deepEqual(table({ log: [1], other: 1, old: true }, { log: [2] }, { log: [1, 2], other: 1 }), ["log: changed", "old: removed"]);
});

for (const task of tasks) {
  test(`${task.slug}: fresh nodes repeat the starter's failing runs, and show each merge`, async () => {
    const program = javascript(task.start.javascript);
    const failures = [(await calls.search(program, task)).failure, await calls.shrink(program, { seed: 0, ...task.options })].filter(Boolean);
    assert.notEqual(failures.length, 0);

    for (const failure of failures) {
      const memory = await calls.reenact(program, failure);
      assert.ok(memory, `seed ${failure.seed}`);
      const { messages, events } = traceOfStory(failure, memory);
      for (const { arrived, from } of messages.filter(({ kind, arrived }) => kind === "peer" && arrived)) {
        assert.equal(events.find(({ at }) => at === arrived)?.step?.from, from);
      }
    }
  });
}

test("nodes that answer differently than in the failing run show no memory", async () => {
  const { start, solution } = task("half-merged");
  const { failure } = await calls.search(javascript(start.javascript), task("half-merged"));
  assert.equal(await calls.reenact(javascript(solution.javascript), failure), null);
});

test("a stale answer breaks a plain read, but not one after a fence; a dropped call times out", async () => {
  /** @type {(source: string, kind: "stale" | "drop") => Promise<Body>} */
  const read = async (source, kind) => {
    /** @type {Move[]} */
    const moves = [];
    let trace;
    for (const [node, request] of Object.entries({ n0: { type: "add", delta: 1 }, n1: { type: "read" } })) {
      moves.push({ kind: "request", node, request });
      while ((trace = await calls.byHand(javascript(source), { nodeCount: 2 }, moves)).waiting.length > 0) moves.push({ kind, id: trace.waiting[0].id });
    }
    return trace.replies.at(-1).body;
  };
  const { start, solution } = task("stale-reads");
  assert.equal((await read(start.javascript, "stale")).value, 0);
  assert.equal((await read(solution.javascript, "stale")).value, 1);
  assert.match((await read(solution.javascript, "drop")).text, /no answer in time/);
});

test("messages that multiply end with an explanation", async () => {
  const echo = javascript('function node(event, cx) { cx.send(cx.peers[0], { type: "again" }); }');
  assert.match((await calls.byHand(echo, { nodeCount: 2 }, [{ kind: "settle" }])).problem.message, /ever more messages/);
});
