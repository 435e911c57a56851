// The solutions in Go and Rust: the commands of the page build them, and they pass their tests as real processes.

import assert from "node:assert/strict";
import { exec } from "node:child_process";
import { copyFileSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { program } from "../../npm/tests/programs.js";
import { EXAMPLES, command } from "../site/options.js";
import { readTasks } from "../site/tasks.mjs";
import { download } from "./engine.mjs";
import { inFolder, quipu } from "./native.mjs";

const root = fileURLToPath(new URL("../..", import.meta.url));
const env = { ...process.env };
const shell = (text, cwd) => promisify(exec)(text, { cwd, env, maxBuffer: 2 ** 26 });

/** Builds a solution with the first command of the page. Returns the second one, which works in `folder`. */
async function build(task, language, folder) {
  const { file, command: text } = command(task.options, language);
  const [compile, run] = text.split("\n");
  const source = download(task.solution[language], language);
  if (language === "go") {
    writeFileSync(join(folder, file), source);
    await shell(compile, folder);
    return run;
  }
  // All programs in Rust are built in the same place, so each is moved away.
  const place = join(root, EXAMPLES, file);
  // Fails if there is a file already, which may be a learner's.
  writeFileSync(place, source, { flag: "wx" });
  try {
    await shell(compile, root);
  } finally {
    rmSync(place);
  }
  const built = run.split(" ").at(-1);
  mkdirSync(dirname(join(folder, built)), { recursive: true });
  copyFileSync(join(root, built), join(folder, built));
  return run;
}

/** Runs this many tests at once. They mostly wait. */
const AT_ONCE = 4;

/**
 * Builds the solution of each task, and runs it with the command of the page.
 * @param {"go" | "rust"} language
 */
export function checkSolutions(language) {
  program(language === "go" ? "go" : "cargo");
  return inFolder(async (parent) => {
    // The commands call the program by its name.
    symlinkSync(quipu(), join(parent, "quipu"));
    env.PATH = [parent, process.env.PATH].join(delimiter);
    const jobs = [];
    for (const task of readTasks().filter(({ sameSolution }) => !sameSolution)) {
      const folder = join(parent, task.name);
      mkdirSync(folder);
      jobs.push({ name: task.name, folder, run: await build(task, language, folder) });
    }
    const work = async () => {
      for (let job = jobs.pop(); job; job = jobs.pop()) {
        const { stdout, stderr } = await shell(job.run, job.folder).catch((error) => error);
        assert.match(stdout, /Everything looks good/, `${job.name}:\n${stdout}${stderr}`);
      }
    };
    await Promise.all(Array.from({ length: AT_ONCE }, work));
  });
}
