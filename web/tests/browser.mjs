// @ts-check
// The course in Chromium, for tests that go through it as a learner does.

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

import { chromium } from "playwright-core";

import { chromiumPath } from "../../npm/tests/programs.js";
import { page as build } from "../build.mjs";

/** @typedef {import("playwright-core").Page} Page */

/** Starts Chromium. */
export async function launch() {
  const browser = await chromium.launch({ executablePath: chromiumPath(), args: ["--no-sandbox"] });
  return {
    /** A reader with an empty browser. Errors of the page end the test. */
    async reader(/** @type {import("playwright-core").BrowserContextOptions} */ settings = {}) {
      const context = await browser.newContext({ reducedMotion: "reduce", ...settings });
      // A busy machine needs much longer than usual.
      context.setDefaultTimeout(300_000);
      const page = await context.newPage();
      page.on("pageerror", (error) => assert.fail(error));
      return page;
    },
    stop: () => browser.close(),
  };
}

/** Writes the page into a new folder and starts a browser. */
export async function start() {
  const html = await build({ minify: true });
  const browser = await launch();
  const folder = mkdtempSync(join(tmpdir(), "quipu-site-"));
  writeFileSync(join(folder, "index.html"), html);
  return {
    folder,
    address: pathToFileURL(join(folder, "index.html")).href,
    reader: browser.reader,
    async stop() {
      await browser.stop();
      rmSync(folder, { recursive: true });
    },
  };
}

/** Opens a page of the course, as a link would.
 * @param {Page} page
 * @param {string} path
 * @param {string} title
 */
export async function open(page, path, title) {
  await page.evaluate((path) => { location.hash = `#/${path}`; }, path);
  await page.locator("h1", { hasText: title }).waitFor();
}

/** Replaces the code in the editor, as if it were pasted.
 * @param {Page} page
 * @param {string} source
 */
export async function paste(page, source) {
  await page.locator(".workbench .cm-content").click();
  await page.keyboard.press("ControlOrMeta+A");
  await page.keyboard.insertText(source);
}

/** Presses a button, waits for the end of the runs, and returns the verdict. A thousand runs of the official workload take two
 * minutes of a processor, and much longer on a busy machine.
 * @param {Page} page
 * @param {string} button
 */
export async function run(page, button) {
  await page.locator(".workbench").getByRole("button", { name: button, exact: true }).click();
  await page.locator(".workbench").getByRole("button", { name: "Run", exact: true }).waitFor({ timeout: 3_000_000 });
  return page.locator(".results .verdict").innerText();
}

const axe = readFileSync(fileURLToPath(import.meta.resolve("axe-core/axe.min.js")), "utf8");

/** The colours are the same on each screen, so each scheme needs only some of them.
 * @type {[number, "light" | "dark"][]}
 */
const SCREENS = [[1440, "light"], [1440, "dark"], [1024, "light"], [390, "dark"]];

/** Returns the barriers that axe finds on a page, and says if it is wider than a screen. Everything that can be opened is open.
 * @param {Page} reader
 */
export async function barriers(reader) {
  await reader.evaluate(() => document.querySelectorAll("details:not(.take)").forEach((details) => { /** @type {HTMLDetailsElement} */ (details).open = true; }));
  await reader.evaluate(axe);
  const found = [];
  for (const [width, colorScheme] of SCREENS) {
    await reader.setViewportSize({ width, height: 844 });
    const wide = await reader.evaluate(() => document.documentElement.scrollWidth);
    if (wide > width) found.push(`${wide} pixels on a screen of ${width}`);
    await reader.emulateMedia({ colorScheme });
    const { violations } = await reader.evaluate(() => /** @type {any} */ (globalThis).axe.run({ resultTypes: ["violations"] }));
    for (const { id, nodes } of violations) found.push(`${width}, ${colorScheme}: ${id}: ${nodes.map((/** @type {any} */ { html }) => html.slice(0, 120)).join("; ")}`);
  }
  return found;
}
