// @ts-check
// The freshly built page in Chromium: every route loads without an error, and a learner solves a task.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";

import { inputsMark } from "../inputs.mjs";
import { readChallenges, readLessons, readTasks } from "../site/tasks.mjs";
import { paste, run, start } from "./browser.mjs";

/** @typedef {import("./browser.mjs").Page} Page */

/** @type {Awaited<ReturnType<typeof start>>} */
let course;

before(async () => {
  course = await start();
});
after(() => course?.stop());

const tasks = readTasks();
const ROUTES = [
  "", "sandbox", "mistakes", "questions", "comparison", "terms", "figure/first", "figure/sandbox",
  ...tasks.flatMap(({ slug }) => [`task/${slug}`, `figure/${slug}`]),
  ...readLessons().map(({ name }) => `lesson/${name}`),
  ...readChallenges().map(({ name }) => `challenge/${name}`),
  "figure/stock", "stock", "3d",
  // Names that saved links may have.
  "task/one-per-node", "lesson/heavy-load", "figure/three-laws", "floats", "lesson/chain", "figure/chain",
];

/**
 * Opens a route in an empty browser, and passes the page to `use`. Fails at the first exception or logged error.
 * @param {string} route
 * @param {(page: Page) => Promise<void>} use
 */
async function visit(route, use) {
  const page = await course.reader();
  page.removeAllListeners("pageerror");
  const failure = new Promise((_, reject) => {
    const fail = (/** @type {unknown} */ error) => reject(new Error(`#${page.url().split("#")[1]}: ${error}`));
    page.on("pageerror", fail);
    page.on("console", (message) => message.type() === "error" && fail(message.text()));
  });
  try {
    await Promise.race([failure, page.goto(`${course.address}#/${route}`).then(() => use(page))]);
  } finally {
    await page.context().close();
  }
}

test("the page has the digest of its sources", () => {
  assert.ok(readFileSync(`${course.folder}/index.html`, "utf8").includes(inputsMark()));
});

test("every route shows its page without an error", () => visit("terms", async (page) => {
  await page.locator("h1").waitFor();
  for (const route of ROUTES) {
    await page.evaluate((route) => {
      document.querySelector("main")?.replaceChildren();
      location.hash = `#/${route}`;
    }, route);
    assert.notEqual(await page.locator("main h1").first().textContent(), "Page not found", route);
    assert.deepEqual(await page.locator("p.problem:not(:empty)").allTextContents(), [], route);
  }
}));

test("a step of an example shows its moment, whatever the reader has done to the figure", () => visit("task/maximum", async (page) => {
  const shows = (/** @type {string} */ counts) => page.waitForFunction((counts) => {
    return [...document.querySelectorAll(".node .count")].map((text) => text.textContent).join(" ") === counts;
  }, counts);
  await page.getByRole("button", { name: "130 ms" }).first().click();
  await shows("1 1 0");
  await page.getByRole("button", { name: "+1 at n0" }).click();
  await shows("3 3 3");
  await page.getByRole("button", { name: "270 ms" }).last().click();
  await shows("2 2 2");

  await page.setViewportSize({ width: 390, height: 844 });
  await page.getByRole("button", { name: "270 ms" }).first().click();
  await shows("1 1 1");
  assert.equal(await page.locator("li:has([aria-current]) .cluster").count(), 1);
}));

test("a task shows its message formats, and links to its prerequisites", () => visit("task/mv-register", async (page) => {
  assert.match(await page.locator(".formats").textContent() ?? "", /"context":\["n1:1"[^]*name changes with strings/);
  await page.locator(".needs a").click();
  await page.locator("h1", { hasText: "OR-Set" }).waitFor();
}));

test("the first page leads to each challenge and its limits", () => visit("", async (page) => {
  await page.getByRole("link", { name: "3d. " }).click();
  assert.match(await page.locator(".challenge").innerText(), /below 400 ms[^]*quipu new 3d --lang go/);
}));

test("a lesson shows its measurements", () => visit("lesson/lost-update", async (page) => {
  await page.locator(".lesson:not([aria-busy]), .lesson .problem").first().waitFor();
  assert.deepEqual(await page.locator(".lesson p.problem:not(:empty)").allTextContents(), []);
  assert.match(await page.locator(".lesson").innerText(), /read, add, write: 50 requests a second: [1-9]\d % [^]*atomic add: .* 0 % /);
}));

test("a task's starter fails, and its solution solves it", () => visit("task/lost-update", async (page) => {
  assert.match(await run(page, "Run"), /^Wrong/);
  await page.getByRole("heading", { name: "The shortest wrong execution" }).waitFor();
  await paste(page, tasks.find(({ name }) => name === "lost-update")?.solution.javascript ?? "");
  assert.equal(await run(page, "Check"), "Correct in every check");
  assert.match(await page.locator(".coverage").innerText(), /No failure in [\d,]+ executions[^]*20 runs/);
  await page.locator(".solved-panel").waitFor();
}));

const task = (/** @type {string} */ name) => tasks.find((one) => one.name === name) ?? assert.fail(name);

test("a counterexample has its story, its picture and the store's history", () => visit("task/stale-reads", async (page) => {
  assert.equal(await run(page, "Check"), "Wrong in a short execution");
  assert.match(await page.locator(".story .guilty").innerText(), /no value yet/);
  assert.equal(await page.locator(".evidence .picture .guilty").count(), 1);
  assert.match(await page.locator(".evidence").innerText(), /history/);
}));

test("a task states its deadline, and a slow node is told just that", () => visit("task/maximum", async (page) => {
  await page.getByText("Deadline: 2 seconds after the last request").waitFor();
  await paste(page, task("one-per-node").solution.javascript.replaceAll("200", "20_000"));
  assert.equal(await run(page, "Run"), "Correct in this run, but too slow");
  assert.match(await page.locator(".lateness").innerText(), /needed [\d.]+ s .* deadline is 2 s/);
  assert.equal(await run(page, "Check"), "Correct, but too slow");
  assert.match(await page.locator(".story").innerText(), /here it goes wrong[^]*Cause: Late update/);
  assert.equal(await page.locator(".solved-panel").count(), 0);
}));

test("the broken laws are shown, also after an error in a reply", () => visit("task/laws", async (page) => {
  assert.equal(await run(page, "Run"), "Wrong");
  assert.match(await page.locator(".unmet").innerText(), /not idempotent[^]*not commutative[^]*not associative/);
  assert.match(await run(page, "Check"), /^Wrong/);
  assert.equal(await page.locator(".unmet li").count(), 3);
  await paste(page, task("three-laws").start.javascript.replace("value: sum(s.counts)", "value: 0.5"));
  assert.match(await run(page, "Run"), /^Error/);
  assert.equal(await page.locator(".unmet li").count(), 3);
  await paste(page, "function node(");
  assert.match(await run(page, "Run"), /^Error in line 1/);
  assert.equal(await page.locator(".unmet").count(), 0);
}));

test("the task on locks shows its measurements while its runs fail", () => visit("task/locks", async (page) => {
  assert.equal(await run(page, "Run"), "Wrong");
  assert.deepEqual(await page.locator(".findings tbody th").allTextContents(), ["likes", "orders", "invoices"]);
}));

test("hints follow the language", () => visit("task/compare-and-swap", async (page) => {
  const hints = () => page.locator(".hints").textContent();
  assert.match(await hints() ?? "", /Pass \{ create: true \}/);
  await page.getByRole("button", { name: "Python", exact: true }).click();
  assert.match(await hints() ?? "", /Pass create=True/);
  assert.doesNotMatch(await hints() ?? "", /Pass \{ create|ErrPrecondition/);
}));

test("the keyboard reaches the editor at once, and leaves it", () => visit("task/lost-update", async (page) => {
  const isInEditor = () => page.evaluate(() => document.activeElement?.matches(".cm-content"));
  await page.locator("h1").click();
  for (const key of ["Tab", "Enter"]) await page.keyboard.press(key);
  assert.equal(await isInEditor(), true);
  await page.getByText("Escape, then Tab leaves the editor.").waitFor();
  for (const key of ["Escape", "Tab"]) await page.keyboard.press(key);
  assert.equal(await isInEditor(), false);
}));
