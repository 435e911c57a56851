// The native program, and the comparison of its runs with those of the course.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Returns the path of the program `quipu`. Throws if it is not built.
 * @returns {string}
 */
export function quipu() {
  const path = resolve(process.env.QUIPU ?? fileURLToPath(new URL("../../target/debug/quipu", import.meta.url)));
  if (!existsSync(path)) throw new Error(`${path} is missing: run \`cargo build\`, or set QUIPU to the path of the program`);
  return path;
}

/** Runs `quipu` and returns what it prints. Exit code 1 means an invalid run. */
export function run(words) {
  try {
    return execFileSync(quipu(), words, { encoding: "utf8", timeout: 300_000, killSignal: "SIGKILL" });
  } catch (error) {
    if (error.status === 1) return error.stdout;
    throw error;
  }
}

/** Runs `action` with an empty folder. */
export async function inFolder(action) {
  const folder = mkdtempSync(join(tmpdir(), "quipu-course-"));
  try {
    return await action(folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

const RUNS = [
  { builtin: "chain", workload: "g-counter", nemesis: [] },
  { builtin: "lossy", workload: "g-counter", nemesis: [] },
  { builtin: "or-set", workload: "or-set", nemesis: ["partition", "kill"] },
];

/** Checks that `test` of the course gives the verdict, the results and the page of `quipu test`. Returns the number of runs. */
export async function compare(test) {
  await inFolder(async (folder) => {
    for (const { builtin, workload, nemesis } of RUNS) {
      const out = join(folder, builtin);
      const words = ["test", "-w", workload, "--node", builtin, "--node-count", "3", "--rate", "20", "--time-limit", "5", "--seed", "3"];
      const printed = run([...words, "--out", out, ...(nemesis.length > 0 ? ["--nemesis", nemesis.join()] : [])]);
      const labels = { command: printed.match(/^again +(.*)$/m)[1], files: ["results.json", "results.edn", "history.jsonl", "messages.jsonl", "node-logs/"] };
      const report = await test({ builtin }, { workload, nemesis, nodeCount: 3, rate: 20, timeLimit: 5, seed: 3 }, labels);
      const results = JSON.parse(readFileSync(join(out, "results.json"), "utf8"));
      // The committed page may lack options that are newer. All of them have their defaults here.
      results.options = Object.fromEntries(Object.entries(results.options).filter(([name]) => name in report.results.options));
      assert.deepEqual(report.results, results, `results of ${builtin}`);
      assert.equal(report.page, readFileSync(join(out, "index.html"), "utf8"), `page of ${builtin}`);
      assert.ok(printed.includes(report.verdict), `verdict of ${builtin}`);
    }
  });
  return RUNS.length;
}
