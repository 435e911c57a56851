// @ts-check
// All mutants of all solutions.

import { test } from "node:test";

import { readTasks } from "../../site/tasks.mjs";
import { checkAllMutants } from "../correct-mutants.mjs";
import { checkCulprits } from "../culprits.mjs";

for (const task of readTasks()) {
  test(`${task.name}: each mutant is refused, or known to be correct`, (context) => checkAllMutants(task, (line) => context.diagnostic(line)));
}
for (const task of readTasks()) test(`${task.name}: the story of each mutant marks a step of its bug`, () => checkCulprits(task));
