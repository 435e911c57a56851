// @ts-check
// The digest of the sources of the page. The build embeds it, and `tests/committed.mjs` compares it. Needs no packages.

import { createHash } from "node:crypto";
import { readFileSync, readdirSync, statSync } from "node:fs";

/** The files and directories of web/ that the build reads. */
const INPUTS = ["bindgen", "build.mjs", "engine", "inputs.mjs", "package-lock.json", "posters.mjs", "site", "../crates/quipu-lessons/topics",
  "../crates/quipu-lessons/challenges", "../crates/quipu-harness/src/workload/messages.md",
  "../crates/quipu-lessons/runtimes/js", "../crates/quipu-lessons/runtimes/python", "tsconfig.json"];

/** The names of files that editors, compilers and operating systems leave behind. */
const IGNORED = /^\.|~$|^(__pycache__|node_modules|target)$/;

/** Returns the HTML comment that marks a page as built from the current sources. */
export function inputsMark() {
  const hash = createHash("sha256");
  for (const path of INPUTS.flatMap(filesOf)) {
    const content = readFileSync(new URL(path, import.meta.url));
    hash.update(`${path}\0${content.length}\0`).update(content);
  }
  return `<!-- inputs sha256:${hash.digest("hex")} -->`;
}

/**
 * Returns the paths of the files at or below a path, in a fixed order.
 * @param {string} path relative to web/
 * @returns {string[]}
 */
function filesOf(path) {
  const url = new URL(path, import.meta.url);
  if (!statSync(url).isDirectory()) return [path];
  return readdirSync(url).filter((name) => !IGNORED.test(name)).sort().flatMap((name) => filesOf(`${path}/${name}`));
}
