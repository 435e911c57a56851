// @ts-check
// Each task's starter fails and its solution passes, in JavaScript and in Python. `full/` runs many more seeds.

import assert from "node:assert/strict";
import { test } from "node:test";

import { readTasks } from "../site/tasks.mjs";
import { calls, startPython } from "./engine.mjs";

/** The number of runs of each solution. Python is slower. */
const SEEDS = { javascript: 3, python: 1 };

/** The tasks that are also searched in Python: one with a store, and one with gossip. `full/search.test.mjs` has all. */
const SEARCHED_IN_PYTHON = ["lost-update", "one-per-node"];

/** The tasks whose starters fail only a test run: by a missed deadline, or by the rounding of certain amounts. */
const BEYOND_THE_SEARCH = ["tick-only", "floats"];

for (const task of /** @type {any[]} */ (readTasks())) {
  const options = { seed: 0, ...task.options };

  for (const [language, seeds] of Object.entries(SEEDS)) {
    test(`${task.name} in ${language}: the starter fails in its first run`, async () => {
      if (language === "python") await startPython();
      const starter = { language, source: task.start[language] };
      const run = await calls.test(starter, options);
      assert.deepEqual([run.problem, run.valid], [null, false]);
      if (language === "python") return;

      assert.deepEqual(run.refused, []);
      const { failure, deferred } = await calls.search(starter, task);
      assert.equal(!failure && !deferred, BEYOND_THE_SEARCH.includes(task.name));
      const shortest = failure ?? (await calls.shrink(starter, options));
      assert.ok(shortest.story.some((/** @type {any} */ { guilty }) => guilty), "no line of the shortest story is marked");
      assert.doesNotMatch(shortest.story.at(-1).text, /from its own memory/, "the cause only restates the wrong reply");
      if (task.name === "floats") assert.ok(shortest.story.length < 10, "one add shows the rounding error");
      assert.match(shortest.page, /^<!doctype html>/i);
    });

    test(`${task.name} in ${language}: the solution passes`, async () => {
      if (language === "python") await startPython();
      const solution = { language, source: task.solution[language] };
      const result = await calls.explore(solution, options, seeds);
      assert.deepEqual(result, { done: seeds, failed: 0, unanswered: 0, firstFailure: null, late: 0, firstWrong: null, problem: null });
      if (language === "python" && !SEARCHED_IN_PYTHON.includes(task.name)) return;

      const { failure, deferred, problem, coverage } = await calls.search(solution, task);
      assert.deepEqual([failure, deferred, problem], [null, null, null]);
      assert.match(coverage[0], /^no failure in [\d,]+ executions/);
    });
  }
}
