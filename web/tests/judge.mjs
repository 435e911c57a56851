// @ts-check
// The page's verdict on a program, without workers.

import { RUNS, decide, grade } from "../engine/grade.js";
import { calls } from "./engine.mjs";

/** @typedef {import("../site/types.d.ts").Task} Task */

export const SEEDS = RUNS;

/** @type {import("../engine/grade.js").Call} */
const call = (name, ...args) => calls[name](...args);

/**
 * Returns the verdict on a program in JavaScript, without shrinking a failed run.
 * @param {string} source
 * @param {Task} task
 */
export const verdictOn = (source, task, runs = SEEDS) => decide(call, { language: "javascript", source }, task, { runs });

/**
 * True if a program in JavaScript solves a task. Most wrong programs fail the first run, which costs less than the search.
 * @param {string} source
 * @param {Task} task
 */
export async function solves(source, task, runs = SEEDS) {
  const { failed, problem } = await calls.explore({ language: "javascript", source }, task.options, 1, false);
  return failed === 0 && !problem && (await verdictOn(source, task, runs)).verdict === "solved";
}

/**
 * Returns the verdict on a program in JavaScript, and its explanation: the sentences of the story, or the unmet requirements.
 * @param {string} source
 * @param {Task} task
 */
export async function explain(source, task, runs = SEEDS) {
  const found = await grade(call, { language: "javascript", source }, task, { runs });
  const story = found.failure?.story.map(({ guilty, text }) => (guilty ? `> ${text}` : text));
  return { ...found, text: (story ?? found.assessment?.unmet ?? [found.problem?.message]).join("\n") };
}
