// @ts-check
// The mutants with the mistakes that the course is about. `full/mutants.test.mjs` has all kinds.

import assert from "node:assert/strict";
import { test } from "node:test";

import { readTasks } from "../site/tasks.mjs";
import { checkMutants } from "./correct-mutants.mjs";
import { checkCulprits } from "./culprits.mjs";
import { OPERATORS, mutantsOf } from "./mutants.mjs";

const tasks = readTasks();

test("each kind of change applies to some solution", () => {
  const used = new Set(tasks.flatMap(({ solution }) => mutantsOf(solution.javascript)).map(({ operator }) => operator));
  assert.deepEqual([...used].sort(), Object.keys(OPERATORS).sort());
});

for (const task of tasks) {
  test(`${task.name}: a solution that lacks an await, a retry or a maximum is refused`, () => checkMutants(task, ["await", "retry", "maximum"]));
}

for (const task of tasks.filter(({ name }) => ["compare-and-swap", "one-per-node", "or-set"].includes(name))) {
  test(`${task.name}: the story of a mutant marks a step of its bug`, () => checkCulprits(task, ["retry", "maximum", "condition"]));
}
