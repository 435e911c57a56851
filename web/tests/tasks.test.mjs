// @ts-check
// Each task's starter fails and its solution passes, in JavaScript and in Python. `full/` runs many more seeds.

import assert from "node:assert/strict";
import { test } from "node:test";

import { readTasks } from "../site/tasks.mjs";
import { calls, startPython } from "./engine.mjs";

/** The number of runs of each solution. Python is slower. */
const SEEDS = { javascript: 3, python: 1 };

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
      const shortest = await calls.shrink(starter, options);
      assert.ok(shortest.story.some((/** @type {any} */ { guilty }) => guilty), "no line of the shortest story is marked");
      assert.doesNotMatch(shortest.story.at(-1).text, /from its own memory/, "the cause only restates the wrong reply");
      if (task.name === "floats") assert.ok(shortest.story.length < 10, "one add shows the rounding error");
      assert.match(shortest.page, /^<!doctype html>/i);
    });

    test(`${task.name} in ${language}: the solution passes`, async () => {
      if (language === "python") await startPython();
      const result = await calls.explore({ language, source: task.solution[language] }, options, seeds);
      assert.deepEqual(result, { done: seeds, failed: 0, firstFailure: null, late: 0, firstWrong: null, problem: null });
    });
  }
}
