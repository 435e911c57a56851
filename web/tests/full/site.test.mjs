// @ts-check
// Goes through the course as a learner does, in a real browser, from a file.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { readTasks } from "../../site/tasks.mjs";
import { RARELY_WRONG, attempts } from "../attempts.mjs";
import { open, paste, run, start } from "../browser.mjs";

/** @type {import("../browser.mjs").Page} */
let page;
/** @type {Awaited<ReturnType<typeof start>>} */
let course;

before(async () => {
  course = await start();
  page = await course.reader();
  await page.goto(course.address);
});
after(() => course?.stop());

const task = (/** @type {string} */ name) => {
  const found = readTasks().find((task) => task.name === name);
  assert.ok(found, name);
  return found;
};

for (const { name, title, solution } of readTasks()) {
  test(`${name}: the start fails, and the solution passes every run`, async () => {
    await open(page, `task/${name}`, title);
    await page.getByRole("button", { name: "Start over", exact: true }).click();
    assert.match(await run(page, "Run"), /^Wrong|too slow/);
    assert.notEqual(await page.locator(".results .story li").count(), 0);
    await paste(page, solution.javascript);
    assert.match(await run(page, "Run 1,000"), /^Correct in all 1,000 runs/);
    const words = await page.locator(".results").innerText();
    for (const part of ["What you have built", "Why it works", "Say it in an interview", "What it does not do"]) assert.match(words, new RegExp(part));
  });
}

test("the former name of a task leads to it and to its lesson", async () => {
  const { title } = task("three-laws");
  await open(page, "task/three-laws", title);
  assert.match(page.url(), /#\/task\/laws$/);
  await open(page, "lesson/three-laws", title);
  await page.getByText("quipu learn laws").waitFor();
});

/** The step that loses the update, for tasks in which it is not visible in any reply. */
const WRONG_STEPS = {
  "lost-update": /writes \d+ to key/, "one-per-node": /n\d sends n\d/, "pn-counter": /n\d sends n\d/, "or-set": /n\d sends n\d/,
  "mv-register": /n\d sends n\d/, "local-reads": /asks n\d to add/,
};

test("the step that loses the update is marked, and a phone shows it in the picture", async () => {
  const phone = await course.reader({ viewport: { width: 390, height: 844 } });
  await phone.goto(course.address);
  for (const [name, step] of Object.entries(WRONG_STEPS)) {
    await open(phone, `task/${name}`, task(name).title);
    await run(phone, "Run");
    assert.match(await phone.locator(".story .guilty").innerText(), step, name);
    const box = await phone.locator(".picture .guilty .label").first().boundingBox();
    assert.ok(box && box.x >= 0 && box.x + box.width <= 390, name);
  }
  await phone.context().close();
});

test("the scene of each counter goes wrong, but not with the solution", async () => {
  for (const { name, title, options, cluster } of readTasks()) {
    if (!options.workload.endsWith("counter") || cluster.program) continue;
    await open(page, `task/${name}`, title);
    const wrong = page.locator(".cluster .wrong:visible");
    await wrong.first().waitFor();
    await page.getByRole("button", { name: "Solution", exact: true }).click();
    await wrong.first().waitFor({ state: "detached" });
  }
});

test("progress and code are there after a reload, and in another browser", async () => {
  const { name, title, solution } = task("one-per-node");
  await open(page, `task/${name}`, title);
  await paste(page, solution.javascript);
  await run(page, "Check");
  await page.reload();
  assert.match(await page.locator(".workbench .cm-content").innerText(), /The counter is the sum/);
  await open(page, "", "Count");
  await page.locator(".pendant li.solved", { hasText: title }).waitFor();

  const [file] = await Promise.all([page.waitForEvent("download"), page.getByRole("button", { name: "Export progress" }).click()]);
  const other = await course.reader();
  await other.goto(page.url());
  await other.locator("input[type=file]").setInputFiles({ name: "package.json", mimeType: "application/json", buffer: Buffer.from('{"name": "other"}') });
  await other.getByText("not a progress file").waitFor();
  await other.locator("input[type=file]").setInputFiles(await file.path());
  await other.getByText("Imported").waitFor();
  await other.reload();
  await other.locator(".pendant li.solved", { hasText: title }).waitFor();
  await other.context().close();
});

test("a task about laws is not solved by a merge that breaks one", async () => {
  const { name, title } = task("implement");
  const oneSided = attempts.find(({ does }) => does === "merges the entries of one side only");
  await open(page, `task/${name}`, title);
  await paste(page, oneSided?.source ?? "");
  assert.match(await run(page, "Check"), /^Not solved yet|^Wrong/);
  await page.locator(".unmet", { hasText: "is not commutative" }).waitFor();
  assert.equal(await page.locator(".solved-panel").count(), 0);
});

test("many runs do not solve a task that the check refuses", async () => {
  const [[name, , source]] = RARELY_WRONG;
  const reader = await course.reader();
  await reader.goto(`${course.address}#/task/${name}`);
  await paste(reader, source);
  assert.equal(await run(reader, "Run 1,000"), "Wrong in a short execution");
  assert.equal(await reader.locator(".solved-panel").count(), 0);
  await reader.context().close();
});

test("a slow node is not called wrong, and does not solve its task", async () => {
  const { name, title, solution } = task("heavy-load");
  await open(page, `task/${name}`, title);
  await paste(page, solution.javascript.replace(/after\(\d+/g, "after(5000"));
  assert.match(await run(page, "Run 1,000"), /^Correct, but too slow in [\d.]+ % of the runs/);
  assert.equal(await page.locator(".solved-panel, .unmet").count(), 0);
});

test("a link can be cut, also in the past, and the timeline can be dragged", async () => {
  await open(page, "sandbox", "Sandbox");
  const seek = (/** @type {number} */ time) => page.getByRole("slider", { name: "Time" }).fill(String(time));
  const shows = (/** @type {string} */ counts) => page.waitForFunction((counts) => {
    return [...document.querySelectorAll(".node .count")].map((text) => text.textContent).join(" ") === counts;
  }, counts);
  await shows("3 3 3");
  await seek(1100);
  await page.getByRole("button", { name: "+1 at n0" }).click();
  await seek(1900);
  await shows("4 4 4");
  await seek(50);
  await shows("0 0 0");
  for (const name of ["Link between n0 and n1", "Link between n0 and n2"]) {
    await seek(1090);
    await page.getByRole("button", { name }).press("Enter");
  }
  await seek(1900);
  assert.equal(await page.getByRole("button", { name: "Link between n0 and n1" }).getAttribute("aria-pressed"), "true");
  await shows("4 3 3");
  await page.getByRole("button", { name: "n1: stop or start" }).press("Enter");
  assert.equal(await page.locator(".node.stopped .name").textContent(), "n1");
  assert.equal(await page.getByRole("button", { name: "+1 at n1" }).isDisabled(), true);
});

test("a node can be cut off from the store, and its failed add does not count", async () => {
  const { name, title } = task("compare-and-swap");
  await open(page, `task/${name}`, title);
  await page.getByRole("button", { name: "Solution", exact: true }).click();
  await page.locator(".tally", { hasText: "added: 2" }).waitFor();
  await page.getByRole("slider", { name: "Time" }).fill("50");
  await page.getByRole("button", { name: "Link between n0 and lin-kv" }).press("Enter");
  await page.locator(".tally", { hasText: "added: 1" }).waitFor();
});

test("mistakes are explained, and the buttons follow the language", async () => {
  /** @type {string[]} */
  const errors = [];
  const note = (/** @type {import("playwright-core").ConsoleMessage} */ message) => { if (message.type() === "error") errors.push(message.text()); };
  page.on("console", note);
  const { name, title, solution } = task("one-per-node");
  await open(page, `task/${name}`, title);
  await paste(page, "function node(event, cx) {\n  later();\n}");
  assert.equal(await run(page, "Run 1,000"), "Error in line 2");
  await paste(page, solution.javascript);
  await page.getByRole("button", { name: "Run 1,000", exact: true }).click();
  await page.getByRole("button", { name: "Python", exact: true }).first().click();
  await page.getByRole("button", { name: "Stop", exact: true }).click();
  await page.getByRole("button", { name: "Run 100", exact: true }).waitFor();
  await page.getByRole("button", { name: "JavaScript", exact: true }).first().click();
  page.off("console", note);
  assert.deepEqual(errors, []);
});
