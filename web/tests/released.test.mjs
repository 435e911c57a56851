// The progress that released versions of the course keep in the browser stays readable, and so do their links.
//
// `node tests/released.test.mjs record NAME` records the current version: see docs/internals/formats.md.

import assert from "node:assert/strict";
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import { pack, unpack } from "../site/address.js";
import { readTasks } from "../site/tasks.mjs";

const FOLDER = new URL("released/", import.meta.url);
const [mode, name] = process.argv.slice(2);

/**
 * Loads the module as a new page does.
 * @param {Record<string, string>} stored The content of the browser's storage.
 */
async function open(stored) {
  // Like a browser's, this storage has its entries as its own properties.
  globalThis.localStorage = Object.setPrototypeOf(stored, {
    getItem: (/** @type {string} */ key) => stored[key] ?? null,
    setItem: (/** @type {string} */ key, /** @type {string} */ value) => { stored[key] = value; },
    removeItem: (/** @type {string} */ key) => delete stored[key],
  });
  return import(`../site/progress.js?${Math.random()}`);
}

/** Does what a reader does, and writes what the page then keeps. */
async function record() {
  /** @type {Record<string, string>} */
  const stored = {};
  const page = await open(stored);
  const tasks = readTasks().map((task) => task.name);
  const solved = tasks.filter((_, place) => place % 3 !== 1);
  const code = tasks.flatMap((task, place) => [
    { task, language: "javascript", source: `// "${task}"\nnode.on("add", async () => ({ ü: ${place} }));\n` },
    { task, language: "python", source: "" },
  ]);
  solved.forEach(page.solve);
  code.forEach(({ task, language, source }) => page.OwnCode.of({ name: task }, language).save(source));
  const earlier = "// replaced\n";
  page.OwnCode.of({ name: code[0].task }, code[0].language).keep(earlier);
  page.chooseLanguage("python");
  const shared = { language: "javascript", source: code[0].source, seed: 7, actions: [{ at: 5, node: "n0", request: { type: "read" } }] };
  const link = { run: await pack(shared), shared };
  const set = { stored, solved, code, earlier, language: "python", link };
  writeFileSync(new URL(`${name}.json`, FOLDER), `${JSON.stringify(set)}\n`, { flag: "wx" });
}

if (mode === "record") {
  await record();
} else {
  const sets = readdirSync(FOLDER);
  assert.notEqual(sets.length, 0);
  for (const file of sets) {
    test(`the progress that ${file} holds is read as then`, async () => {
      const { stored, solved, code, earlier, language, link } = JSON.parse(readFileSync(new URL(file, FOLDER), "utf8"));
      const page = await open(stored);
      const tasks = readTasks().map((task) => task.name);
      assert.deepEqual(solved.filter((/** @type {string} */ task) => !tasks.includes(task)), [], "a solved task is gone");
      assert.deepEqual(tasks.filter(page.isSolved).sort(), solved.sort());
      assert.equal(page.language(), language);
      if (link) assert.deepEqual(await unpack(link.run), link.shared);
      for (const { task, language, source } of code) assert.equal(page.OwnCode.of({ name: task }, language).source, source);
      const { versions } = page.OwnCode.of({ name: code[0].task }, code[0].language);
      assert.deepEqual(versions.map(({ source }) => source), earlier ? [earlier] : []);

      const before = page.exported();
      assert.equal((await open(stored)).exported(), before, "the next visit finds the same");
    });
  }
}
