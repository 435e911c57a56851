// @ts-check
// The search of each solution in Python. `../tasks.test.mjs` has those in JavaScript.

import assert from "node:assert/strict";
import { test } from "node:test";

import { readTasks } from "../../site/tasks.mjs";
import { calls, startPython } from "../engine.mjs";

for (const task of readTasks()) {
  test(`${task.name} in python: the solution passes the search`, async () => {
    await startPython();
    const { failure, deferred, problem, coverage } = await calls.search({ language: "python", source: task.solution.python }, task);
    assert.deepEqual([failure, deferred, problem], [null, null, null]);
    assert.match(coverage[0], /^no failure in [\d,]+ executions/);
  });
}
