// @ts-check
// The commands that the page shows for a download in Go or Rust. The step `projects` checks the solutions of all tasks.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";

import { program } from "../../npm/tests/programs.js";
import { command } from "../site/options.js";
import { readTasks } from "../site/tasks.mjs";
import { download } from "./engine.mjs";
import { inFolder, quipu } from "./native.mjs";

/**
 * Runs the commands on the solution of the first task.
 * @param {"go" | "rust"} language
 */
export function checkSolution(language) {
  program(language === "go" ? "go" : "cargo");
  const [task] = readTasks();
  const { file, command: commands } = command(task, language);
  return inFolder((/** @type {string} */ folder) => {
    // The commands call the program by its name.
    symlinkSync(quipu(), join(folder, "quipu"));
    writeFileSync(join(folder, file), download(task.solution[language], language));
    const env = { ...process.env, PATH: [folder, process.env.PATH].join(delimiter), XDG_STATE_HOME: folder };
    assert.match(execFileSync("sh", ["-ec", commands], { cwd: folder, env, encoding: "utf8", timeout: 500_000 }), /^Solved/m);
  });
}
