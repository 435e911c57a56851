// @ts-check
// The verdict on a program in a task. It follows `quipu_lessons::grade::grade` step by step, so that the page and the terminal agree.

/**
 * @typedef {import("../site/types.d.ts").Grade} Grade
 * @typedef {import("../site/types.d.ts").Program} Program
 * @typedef {import("../site/types.d.ts").Task} Task
 *
 * @typedef {(name: string, ...args: any[]) => Promise<any>} Call Runs one of the `calls` of `simulator.js`.
 *
 * @typedef {object} Plan
 * @property {number} [runs] the number of consecutive seeds, from that of the task on
 * @property {number} [firstSeed] a seed that runs before the others, because it has failed last time
 * @property {boolean} [isParallel] true if the test runs may begin during the search
 * @property {(stage: import("../site/types.d.ts").Stage) => void} [onStage]
 */

/** The number of test runs that a solution must pass: `PROGRAM_RUNS` of the terminal. */
export const RUNS = 20;

/** Returns the part of a task that the simulator needs. */
export const rulesOf = (/** @type {Task} */ { options, requires, merges, trials }) => ({ options, requires, merges, trials });

/**
 * Grades a program, and explains its failure.
 * @param {Call} call
 * @param {Program} program
 * @param {Task} task
 * @param {Plan} [plan]
 * @returns {Promise<Grade>}
 */
export async function grade(call, program, task, plan = {}) {
  const found = await decide(call, program, task, plan);
  if (found.seed !== undefined && !found.problem) {
    const options = { ...task.options, seed: found.seed };
    found.report = await call("test", program, options);
    if (found.verdict === "wrong" || found.verdict === "slow") {
      plan.onStage?.("shrinking");
      found.failure = await call("shrink", program, options);
    }
  }
  return found;
}

/**
 * Returns the verdict: the search, the test runs, the scenes, and last a deferred counterexample. The first failure ends it, unless
 * the nodes only converge too slowly.
 * @param {Call} call
 * @param {Program} program
 * @param {Task} task
 * @param {Plan} [plan]
 * @returns {Promise<Grade>}
 */
export async function decide(call, program, task, { runs = RUNS, firstSeed, isParallel = false, onStage = () => {} } = {}) {
  const usual = Array.from({ length: runs }, (_, offset) => (task.options.seed ?? 0) + offset);
  const seeds = new Set(firstSeed === undefined ? usual : [firstSeed, ...usual]);

  onStage("search");
  /** @type {Promise<import("../site/types.d.ts").Searched>} */
  const searching = call("search", program, rulesOf(task));
  const running = isParallel ? runSeeds(call, program, task, seeds) : undefined;
  // Nobody waits for the runs after a failed or stopped search.
  running?.catch(() => {});

  const { coverage, failure, deferred, problem } = await searching;
  if (problem || failure) seeds.clear();
  if (problem) return { verdict: "broken", runs: 0, problem };
  if (failure) return { verdict: "wrong", runs: 0, failure };

  onStage("runs");
  const tested = await (running ?? runSeeds(call, program, task, seeds));
  if (tested.verdict === "broken" || tested.verdict === "wrong") return tested;

  onStage("scenes");
  const assessment = await call("assess", program, rulesOf(task));
  if (assessment.unmet.length > 0) return { ...tested, verdict: "unmet", assessment };
  if (deferred) return { verdict: "wrong", runs: tested.runs, failure: deferred, assessment };
  return { ...tested, assessment, coverage };
}

/**
 * Returns the verdict of the test runs alone. Emptying `seeds` ends them.
 * @param {Call} call
 * @param {Program} program
 * @param {Task} task
 * @param {Set<number>} seeds
 * @returns {Promise<Grade>}
 */
async function runSeeds(call, program, task, seeds) {
  let runs = 0;
  /** @type {number | undefined} */
  let lateSeed;
  for (const seed of seeds) {
    const run = await call("explore", program, { ...task.options, seed }, 1);
    runs += 1;
    if (run.problem) return { verdict: "broken", runs, seed, problem: run.problem };
    if (run.failed > run.late) return { verdict: "wrong", runs, seed };
    if (run.late > 0) lateSeed ??= seed;
  }
  return { verdict: lateSeed === undefined ? "solved" : "slow", runs, seed: lateSeed };
}
