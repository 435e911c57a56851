// The engine of the course: tests learners' nodes in Quipu's simulator, in workers of this page.

import { download } from "./download.js";
import { grade, rulesOf } from "./grade.js";
import { Pool } from "./pool.js";
import { wilson } from "./wilson.js";

/**
 * @typedef {{ language: "javascript" | "python", source: string } | { builtin: string }} Program
 * @typedef {{ line: number | null, message: string, node: string | null }} Problem
 * @typedef {{ line: number | null, message: string, node: string, count: number }} Uncaught an error of a store that the program did not catch
 * @typedef {{ node: string, kind: string, asked: number, served: number }} Refused a kind of request that a node served too rarely
 */

/** Starts the engine. */
export async function createEngine() {
  return new Engine(await Pool.create());
}

/** Seeds per job of an exploration: few enough for a steady progress bar. */
const SEEDS_PER_JOB = 10;

class Engine {
  #pool;

  constructor(pool) {
    this.#pool = pool;
  }

  /**
   * Runs one seed and explains it. Besides the verdict, the result has `problem` (a {@link Problem} or null), `uncaught` (a list of
   * {@link Uncaught}), `refused` (a list of {@link Refused}), and `required`, the share of requests that each node must serve.
   */
  test(program, options) {
    return this.#pool.run("test", program, options);
  }

  /** Runs a list of actions on a cluster, and returns everything that happens. */
  cluster(program, setup) {
    return this.#pool.run("cluster", program, setup);
  }

  /** Plays the moves of a reader who is the network; see `manual/by-hand.js`. */
  byHand(program, scene, moves) {
    return this.#pool.run("byHand", program, scene, moves);
  }

  /** Returns the memory of the nodes during a failing run, or null; see `manual/reenact.js`. */
  reenact(program, { inputs, seeds }) {
    return this.#pool.run("reenact", program, { inputs, seeds });
  }

  /**
   * Runs many seeds, and shrinks the first failure. `first` is what `test` returns for that seed. `late` equals `failed`
   * if the node is only too slow. Otherwise the failure is one that more time does not repair. Without `shrinks`, `shortest` is null.
   */
  async explore(program, options, seeds, onProgress = () => {}, shrinks = true) {
    const first = options.seed ?? 0;
    const total = { done: 0, failed: 0, unanswered: 0, late: 0, firstFailure: null, firstWrong: null, problem: null };
    const jobs = Array.from({ length: Math.ceil(seeds / SEEDS_PER_JOB) }, (_, job) => first + job * SEEDS_PER_JOB);
    const runJob = async () => {
      while (jobs.length > 0 && !total.problem) {
        const from = jobs.shift();
        const count = Math.min(SEEDS_PER_JOB, first + seeds - from);
        const part = await this.#pool.run("explore", program, { ...options, seed: from }, count, total.firstWrong === null);
        for (const name of ["done", "failed", "unanswered", "late"]) total[name] += part[name];
        total.problem ??= part.problem;
        for (const name of ["firstFailure", "firstWrong"]) {
          if (part[name] !== null) total[name] = Math.min(total[name] ?? Infinity, part[name]);
        }
        if (!total.problem) onProgress(progress(total));
      }
    };
    await Promise.all(Array.from({ length: this.#pool.size }, runJob));
    const seed = total.firstWrong ?? total.firstFailure;
    const explain = (call) => (seed === null || total.problem ? null : this.#pool.run(call, program, { ...options, seed }));
    const [report, shortest] = await Promise.all([explain("test"), shrinks ? explain("shrink") : null]);
    return { ...progress(total), firstFailure: seed, first: report, shortest, problem: total.problem };
  }

  /**
   * Searches short executions of a program in a task. Returns the clauses of the `coverage`, and the shortest wrong execution: as
   * `failure`, or as `deferred` if the test runs come first.
   */
  search(program, task) {
    return this.#pool.run("search", program, rulesOf(task));
  }

  /** Shrinks the failing run of the options' seed, and returns its story. */
  shrink(program, options) {
    return this.#pool.run("shrink", program, options);
  }

  /** Decides whether a program solves a task; see `grade.js`. Python uses one worker, so that it starts only once. */
  check(program, task, plan) {
    const isParallel = program.language === "javascript" && this.#pool.size > 1;
    return grade((...call) => this.#pool.run(...call), program, task, { ...plan, isParallel });
  }

  /** Checks the laws and the trials of a task, which help also while runs fail. Returns `{ unmet, table }`. */
  examine(program, task) {
    return this.#pool.run("examine", program, rulesOf(task));
  }

  /** Measures a lesson of `quipu learn`. Returns its sections as HTML. */
  lesson(name, seeds) {
    return this.#pool.run("lesson", name, seeds);
  }

  /** Ends whatever is running. The promises of those calls are rejected with an `AbortError`. */
  stop() {
    this.#pool.stop();
  }

  /** Returns the content of the file for a download. */
  download({ source, language }) {
    return download(source, language);
  }
}

function progress({ done, failed, unanswered, late }) {
  const [low, high] = wilson(failed, done);
  return { done, failed, unanswered, late, low, high };
}
