// @ts-check
// The digest of the sources of the page. The build embeds it, and `tests/committed.mjs` compares it. Needs no packages.

import { createHash } from "node:crypto";
import { readFileSync, readdirSync, statSync } from "node:fs";

/** The files and directories of web/ that the build reads. */
const INPUTS = ["bindgen", "build.mjs", "engine", "inputs.mjs", "package-lock.json", "posters.mjs", "site", "stored.mjs", "../crates/quipu-lessons/topics",
  "../crates/quipu-lessons/challenges", "../crates/quipu-harness/src/workload/messages.md",
  "../crates/quipu-lessons/runtimes/js", "../crates/quipu-lessons/runtimes/python", "tsconfig.json"];

/** The crates of the simulator. */
const CRATES = ["crdt", "harness", "histories", "lessons", "maelstrom", "node", "sim", "web"].map((name) => `../crates/quipu-${name}`);

/** The names of files that editors, compilers and operating systems leave behind. */
const IGNORED = /^\.|~$|^(__pycache__|node_modules|target)$/;

/** Returns the HTML comment that marks a page as built from the current sources. */
export const inputsMark = () => `<!-- inputs sha256:${digestOf(INPUTS.flatMap(filesOf))} -->`;

/** Returns the digest of the simulator's sources. The texts and the programs of the topics are not among them. */
export function simulatorDigest() {
  const code = CRATES.flatMap((crate) => [`${crate}/Cargo.toml`, `${crate}/src`]);
  const settings = ["../Cargo.lock", "../Cargo.toml", "../crates/quipu-web/.cargo", "../crates/quipu-lessons/build.rs", "bindgen"];
  const lessons = filesOf("../crates/quipu-lessons/topics").filter((path) => !/\/(text|start|solution|figures?)\.\w+$/.test(path));
  return digestOf([...code, ...settings, ...lessons].flatMap(filesOf));
}

/** @param {string[]} paths */
function digestOf(paths) {
  const hash = createHash("sha256");
  for (const path of paths) {
    const content = readFileSync(new URL(path, import.meta.url));
    hash.update(`${path}\0${content.length}\0`).update(content);
  }
  return hash.digest("hex");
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
