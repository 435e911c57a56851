// @ts-check
// All mutants of all solutions.

import { test } from "node:test";

import { readTasks } from "../../site/tasks.mjs";
import { checkMutants } from "../correct-mutants.mjs";
import { checkCulprits } from "../culprits.mjs";

for (const task of readTasks()) test(`${task.name}: each mutant is refused, or known to be correct`, () => checkMutants(task));
for (const task of readTasks()) test(`${task.name}: the story of each mutant marks a step of its bug`, () => checkCulprits(task));
