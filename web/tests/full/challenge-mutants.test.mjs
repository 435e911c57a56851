// @ts-check
// The mutants of the solution of challenge 4, under `quipu challenge 4 --virtual`.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { mutantsOf } from "../mutants.mjs";
import { inFolder, quipu } from "../native.mjs";

const SOLUTION = readFileSync(new URL("../../../crates/quipu-lessons/challenges/counter/solution.js", import.meta.url), "utf8");

/** The exit codes of a failed challenge and of a node's crash. */
const REFUSALS = [1, 255];

/**
 * The mutants that pass, each with the reason why it is harmless.
 * @type {Record<string, string>}
 */
const HARMLESS = {
  "old.version + 1 → old.version - 1": "Each version is still new.",
  'without if (/** @type {any} */ (error).code !== "precondition-failed") throw error;': "The store stays reachable, so a swap has no other error.",
};

/**
 * Runs the challenge on a program in a new project.
 * @param {string} source
 * @returns {Promise<{ status: number | null, output: string }>}
 */
const challenge = (source) => inFolder((/** @type {string} */ folder) => {
  const run = (/** @type {string} */ words) => {
    const env = { ...process.env, XDG_STATE_HOME: folder };
    const { status, stdout, stderr } = spawnSync(quipu(), words.split(" "), { cwd: folder, env, encoding: "utf8", timeout: 300_000, killSignal: "SIGKILL" });
    return { status, output: stdout + stderr };
  };
  assert.equal(run("new 4 --lang js").status, 0);
  writeFileSync(join(folder, "challenge-4-js/node.js"), source);
  return run("challenge 4 --virtual --bin challenge-4-js/runtime/main.js");
});

const mutants = mutantsOf(SOLUTION);

test("each listed mutant exists", () => {
  assert.deepEqual(Object.keys(HARMLESS).filter((name) => !mutants.some((mutant) => mutant.name === name)), []);
});

for (const { name, source } of mutants) {
  test(`${name in HARMLESS ? "passes" : "is refused"}: ${name}`, async (context) => {
    const { status, output } = await challenge(source);
    assert.ok((name in HARMLESS ? [0] : REFUSALS).includes(status ?? -1), `exit code ${status}\n${output}`);
    if (status !== 0) context.diagnostic(output.includes("The shortest wrong execution") ? "refused by the search" : "refused later");
    for (const cause of output.match(/^Cause: .*/gm) ?? []) context.diagnostic(cause);
  });
}

test("the solution passes", async () => {
  const { status, output } = await challenge(SOLUTION);
  assert.equal(status, 0, output);
});
