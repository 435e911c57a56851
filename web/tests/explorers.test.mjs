// @ts-check
// The figures that the reader controls, in Chromium: the history of a store, and two editors with their tree.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { bundle, stdio } from "../build.mjs";
import { barriers, start } from "./browser.mjs";
import { STALE_STORY, line } from "./stale-story.mjs";

/**
 * @typedef {import("./browser.mjs").Page} Page
 * @typedef {import("playwright-core").Locator} Locator
 */

/** @type {Awaited<ReturnType<typeof start>>} */
let course;

before(async () => {
  course = await start();
});
after(() => course?.stop());

/**
 * Opens a route on a phone, and passes the page and its figure to `use`.
 * @param {string} route
 * @param {(page: Page, figure: Locator) => Promise<void>} use
 */
async function visit(route, use) {
  const page = await course.reader({ viewport: { width: 390, height: 844 }, bypassCSP: true });
  try {
    await page.goto(`${course.address}#/${route}`);
    await use(page, page.locator(".explorer"));
  } finally {
    await page.context().close();
  }
}

/** @type {(place: Locator | Page, name: string) => Promise<void>} */
const press = (place, name) => place.getByRole("button", { name, exact: true }).press("Enter");

/** Returns the page of each bookmark, such as `n0 page 2`. */
const bookmarks = (/** @type {Locator} */ figure) => figure.locator(".bookmark").evaluateAll((marks) => {
  return marks.map((mark) => `${mark.lastChild?.textContent} ${mark.closest("li")?.querySelector(".folio b")?.textContent}`).sort();
});
const choices = (/** @type {Locator} */ figure) => figure.locator("button .folio b").allTextContents();

test("the reader chooses a page by keyboard, and only a fence forces the bookmark to the end", () => visit("task/stale-reads", async (page, figure) => {
  await press(figure, "Read at n1");
  assert.deepEqual(await choices(figure), ["page 0", "page 1", "page 2"]);
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  assert.match(await figure.getByRole("status").innerText(), /n1 reads 1, a stale sum/);

  // The focus has returned to the button.
  await page.keyboard.press("Enter");
  assert.deepEqual(await choices(figure), ["page 1", "page 2"]);
  await page.keyboard.press("Escape");
  assert.deepEqual(await choices(figure), []);

  for (const name of ["Write flag = 1 at n1", "Add 1 at n0", "Write flag = 1 at n1", "Read at n1"]) await press(figure, name);
  assert.deepEqual(await bookmarks(figure), ["n0 page 4", "n1 page 3"]);
  assert.deepEqual(await barriers(page), []);
  await page.keyboard.press("Enter");

  for (const name of ["Fence at n1", "Read at n1"]) await press(figure, name);
  assert.deepEqual(await choices(figure), ["page 5"]);
  await page.keyboard.press("Enter");
  assert.match(await figure.getByRole("status").innerText(), /n1 reads 3, the current sum/);
  assert.equal(await figure.locator(".reached").count(), 3);
}));

test("the live cluster shows the bookmarks of the worked example, and no cords", () => visit("task/stale-reads", async (page) => {
  const cluster = page.locator(".cluster");
  await press(page, "1230 ms");
  await cluster.locator(".leaf.stale", { hasText: "page 0" }).waitFor();
  await press(page, "670 ms");
  await cluster.getByText("n1 sets the key “fresh” to “n1 1” in seq-kv.").waitFor();
  assert.deepEqual(await bookmarks(cluster), ["n0 page 1", "n1 page 2"]);
  assert.equal(await cluster.locator(".cord").count(), 0);
}));

test("a counterexample opens where it goes wrong, and steps through the requests to the store", () => visit("terms", async (page, figure) => {
  const { script } = await bundle("site/story.js", { globalName: "stories", plugins: [stdio] });
  await page.addScriptTag({ content: script });
  const show = (/** @type {import("../site/types.d.ts").Story} */ story) => page.evaluate((story) => {
    const picture = /** @type {any} */ (globalThis).stories.shortestPicture(story);
    document.querySelector("main")?.replaceChildren(picture);
  }, story);
  const said = () => figure.getByRole("status").innerText();

  await show(STALE_STORY);
  assert.match(await said(), /n1 reads sum: no such key ← here it goes wrong\s+n1 is answered from page 0, although the newest is page 1/);
  assert.deepEqual(await bookmarks(figure), ["n0 page 1", "n1 page 0"]);
  for (let step = 0; step < 3; step += 1) await press(figure, "Next →");
  assert.deepEqual(await bookmarks(figure), ["n0 page 1", "n1 page 2"]);
  for (let step = 0; step < 5; step += 1) await press(figure, "← Back");
  assert.equal(await figure.locator(".leaf").count(), 1);

  await show({ ...STALE_STORY, story: STALE_STORY.story.map((line, index) => ({ ...line, guilty: index === 2 })) });
  assert.match(await said(), /^n0 writes 1 to sum\s+n0's change adds page 1/);

  const changes = Array.from({ length: 60 }, (_, index) => ({ by: "n0", key: `<i>${index % 5}`, value: "x".repeat(80) }));
  await show({ ...STALE_STORY, changes, story: [line("last", ["n0", 60, 60]), line("stale", ["n1", 30, 60], true)] });
  assert.deepEqual(await figure.locator(".omitted").allTextContents(), ["pages 0 to 28", "pages 32 to 58"]);
  assert.equal(await figure.locator("i").count(), 0);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));

  for (const changes of [undefined, []]) {
    await show({ ...STALE_STORY, changes });
    assert.equal(await figure.count(), 0);
  }
}));

test("two editors diverge while the link is cut, and merge their trees", () => visit("task/text", async (page, figure) => {
  const [left, right] = ["n0", "n1"].map((name) => figure.getByLabel(`Text at ${name}`));
  const texts = async () => [await left.inputValue(), await right.inputValue()];
  await press(page, "Type into two editors yourself");
  await press(figure, "Cut the link");
  await left.press("Home");
  await page.keyboard.type("a ");
  await right.press("End");
  await page.keyboard.type("z");
  await page.keyboard.press("Backspace");
  await page.keyboard.insertText("s😀");
  assert.deepEqual(await texts(), ["a cat", "cats😀"]);
  assert.equal(await figure.locator(".tree").count(), 2);
  assert.deepEqual(await barriers(page), []);

  await press(figure, "Connect the link");
  assert.deepEqual(await texts(), ["a cats😀", "a cats😀"]);
  assert.deepEqual(await figure.locator(".id").allTextContents(), ["4-n0", "5-n0", "1-n0", "2-n0", "3-n0", "5-n1", "6-n1", "4-n1"]);
  assert.deepEqual(await figure.locator(".tombstone .glyph").allTextContents(), ["z"]);

  // The caret is still behind the emoji, although the text before it has grown.
  await right.press("!");
  assert.deepEqual(await texts(), ["a cats😀!", "a cats😀!"]);
  await figure.getByRole("slider").fill("3");
  assert.equal(await figure.locator(".read-text").textContent(), "a c");
}));

test("an editor takes markup as text, follows undo, and refuses more than the figure holds", () => visit("task/text", async (page, figure) => {
  const [left, right] = ["n0", "n1"].map((name) => figure.getByLabel(`Text at ${name}`));
  const markup = "<img src=x>\n&amp;";
  await left.fill(markup);
  assert.equal(await right.inputValue(), markup);
  assert.equal(await figure.locator(".read-text").textContent(), markup);
  assert.equal(await figure.locator("img").count(), 0);

  await left.press("ControlOrMeta+Z");
  assert.equal(await right.inputValue(), await left.inputValue());
  const text = await left.inputValue();
  await page.keyboard.insertText("x".repeat(500));
  assert.match(await figure.getByRole("status").innerText(), /holds 400 characters/);
  assert.deepEqual([await left.inputValue(), await right.inputValue()], [text, text]);
}));

test("the live cluster draws the tree of the worked example", () => visit("task/text", async (page) => {
  await press(page, "1470 ms");
  const tree = page.getByRole("img", { name: /^The tree at n1: “a” \(4-n0\) after the start, deleted/ });
  await tree.waitFor();
  assert.equal((await tree.locator(".glyph").allTextContents()).join(""), "a␣cats?!");
}));
