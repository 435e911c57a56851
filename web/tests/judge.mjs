// @ts-check
// The page's verdict on a program in JavaScript, with fewer runs.

import { calls } from "./engine.mjs";

/** Enough seeds to find a failure that occurs in one run of seven. */
export const SEEDS = 20;

/**
 * True if a program solves a task. Most failures show in the first run, and most others in the requirements.
 * @param {string} source
 * @param {import("../site/types.d.ts").Task} task
 * @param {number} [seeds]
 */
export async function solves(source, task, seeds = SEEDS) {
  const program = { language: "javascript", source };
  const passes = async (/** @type {number} */ run) => {
    const { done, failed, problem } = await calls.explore(program, { ...task.options, seed: (task.options.seed ?? 0) + run }, 1);
    return done === 1 && failed === 0 && !problem;
  };
  if (!(await passes(0)) || (await calls.assess(program, task)).unmet.length > 0) return false;
  for (let run = 1; run < seeds; run++) if (!(await passes(run))) return false;
  return true;
}
