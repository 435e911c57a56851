// @ts-check
// `quipu learn --offline-python`: Python runs in a page that is opened as a file, without a network.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { run, start } from "./browser.mjs";
import { quipu } from "./native.mjs";

const read = (/** @type {string} */ path) => readFileSync(new URL(path, import.meta.url), "utf8");
const { version, integrity } = JSON.parse(read("../package-lock.json")).packages["node_modules/pyodide"];

test("the command and the page name the package of the lock file", () => {
  const command = read("../../crates/quipu/src/commands/learn/offline.rs");
  assert.ok(command.includes(`"${version}"`) && command.includes(`"${integrity}"`));
  assert.ok(read("../engine/python.js").includes(`"${version}"`));
});

/**
 * Returns the elements that the command adds to a page. Its cache is the installed package, so it downloads nothing.
 * @param {string} folder
 */
function pyodideElements(folder) {
  mkdirSync(join(folder, "quipu/pyodide"), { recursive: true });
  symlinkSync(fileURLToPath(new URL("../node_modules/pyodide", import.meta.url)), join(folder, "quipu/pyodide", version));
  const env = { ...process.env, XDG_CACHE_HOME: folder, PATH: "" };
  execFileSync(quipu(), ["learn", "--offline-python", "--html", join(folder, "site")], { env, timeout: 120_000 });
  const lines = readFileSync(join(folder, "site/index.html"), "utf8").split("\n");
  return lines.filter((line) => line.startsWith('<script type="text/plain" data-pyodide=')).join("\n");
}

test("a starter in Python runs without a network", async (context) => {
  const course = await start();
  context.after(course.stop);
  const file = join(course.folder, "index.html");
  writeFileSync(file, readFileSync(file, "utf8").replace("<script", () => `${pyodideElements(course.folder)}<script`));

  const page = await course.reader({ offline: true });
  await page.goto(`${course.address}#/task/lost-update`);
  await page.getByRole("button", { name: "Python", exact: true }).click();
  assert.equal(await run(page, "Run"), "Wrong");
  await page.locator(".story .guilty").waitFor();
});
