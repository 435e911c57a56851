// @ts-check
// The cluster figure in Chromium, by keyboard: merges, the reader as the network, and counterexamples.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { barriers, paste, run, start } from "./browser.mjs";

/** @type {Awaited<ReturnType<typeof start>>} */
let course;
/** @type {import("./browser.mjs").Page} */
let page;

before(async () => {
  course = await start();
  page = await course.reader();
});
after(() => course?.stop());

const idle = () => page.waitForFunction(() => document.querySelector(".cluster") && !document.querySelector('.cluster:not([aria-busy="false"])'));

async function visit(/** @type {string} */ topic) {
  await page.goto("about:blank");
  await page.setViewportSize({ width: 1280, height: 720 });
  await page.goto(`${course.address}#/${topic}`);
  await idle();
}

/** Presses buttons in turn. Of several with a name, it takes the last. */
async function press(/** @type {string[]} */ ...names) {
  for (const name of names) {
    await page.getByRole("button", { name }).last().press("Enter");
    await idle();
  }
}

const rows = async (within = ".topic") => (await page.locator(`${within} .merge tbody tr`).allInnerTexts()).map((row) => row.replace(/\s+/g, " "));
const outcome = () => page.locator(".hand .outcome").innerText();

test("the key step of the OR-Set shows the declined tag", async () => {
  await visit("or-set");
  await press("670 ms");
  assert.deepEqual(await rows(), ["n0-1 tea (removed) tea tea (removed) declined n0 has removed it", "seen n0 1 1 1 max(1, 1)"]);

  await press("1470 ms");
  assert.deepEqual(await page.locator(".merge .changed th").allInnerTexts(), ["n1-1", "seen n1"]);
  await page.locator("[aria-current=step]").evaluate((step) => scrollBy(0, step.getBoundingClientRect().top - 555));
  if (process.env.QUIPU_PICTURES) await page.screenshot({ path: `${process.env.QUIPU_PICTURES}/course.png`, clip: { x: 28, y: 0, width: 1224, height: 648 } });
});

test("the first figure stands at the lost update", async () => {
  await visit("lost-update");
  const cards = await page.locator(".topic .cards-of-node li:visible").allInnerTexts();
  assert.deepEqual(cards.map((card) => card.replace(/\s+/g, " ")), ["A", "B"].map((letter) => `${letter} add 1 … read sum: nothing writing sum: 1 …`));
  assert.deepEqual(await rows(), ["sum nothing 1 (removed) 1 overwritten B never saw A's write"]);
});

/** The moves that break a starter, with its verdict and the solution's value. */
const ATTACKS = [
  {
    task: "or-set", broken: "n0 shows tea, but should show nothing", value: "nothing",
    moves: ["+ tea at n0", "Timer at n0", "Deliver: message 1", "Timer at n1", "− tea at n0", "Deliver: message 2"],
  },
  {
    task: "pn-counter", broken: "n0 shows 1, but should show 0", value: "0",
    moves: ["+1 at n0", "Timer at n0", "Repeat: message 1", "Deliver: message 1", "Drop: message 2", "−1 at n0"],
  },
  {
    task: "mv-register", broken: "n0 shows gold, but should show gold, green", value: "gold, green",
    moves: ["Write at n0", "Write at n1", "Timer at n1", "Deliver: message 1"],
  },
  {
    task: "stock", broken: "The nodes have sold 2 items from a stock of 1", value: "0",
    moves: ["+1 at n0", "Timer at n0", "Deliver: message 1", "−1 at n0", "−1 at n1"],
  },
  {
    task: "amnesia", broken: "n0 shows 1, but should show 2", value: "2",
    moves: ["+1 at n0", "Timer at n0", "Deliver: message 1", "Restart at n0", "+1 at n0"],
  },
  {
    task: "fences", broken: "n1 has answered 0, but the sum was 1", value: "1",
    moves: ["+1 at n0", "Deliver:", "Deliver:", "Deliver:", "Deliver:", "Read at n1", "Stale:", "Deliver:", "Stale:", "Deliver:"],
  },
  { task: "fixed-point", broken: "n0 shows 28, but should show 29", value: "29", moves: ["+29 at n0"] },
];

for (const { task, moves, broken, value } of ATTACKS) {
  test(`${task}: messages by hand break the starter, but not the solution`, async () => {
    await visit(task);
    await press("Be the network", ...moves, "Deliver all and check");
    assert.equal(await outcome(), `You broke it. ${broken}.`);
    assert.match(await page.locator(".goal").innerText(), /^Your goal: \w/);
    await page.getByRole("button", { name: /^(Solution|Fixed)$/ }).press("Enter");
    await idle();
    assert.equal(await outcome(), `Not broken. Every node shows ${value}.`);
  });
}

test("the reader's own code runs by hand, and the list keeps the focus", async () => {
  await visit("g-counter");
  await paste(page, `function node({ type, delta }, cx) {
    cx.state.log ??= [];
    if (delta) cx.state.log.push(delta);
    if (type === "add") cx.send("n1", { type: "told", delta });
  }`);
  await press("My code", "Be the network", "+1 at n0", "Repeat: message 1");
  assert.equal(await page.locator(".waiting .content").innerText(), "n0 → n1 delta 1");
  await page.keyboard.press("Enter");
  await idle();
  assert.equal((await rows())[0], "log 1 – 1, 1 changed");

  await press("Undo");
  assert.equal((await rows())[0], "log nothing – 1 changed");
  await press("670 ms");
  assert.equal(await page.locator(".hand").isVisible(), false);
});

test("a counterexample stands at its wrong merge, the task stays beside the editor, and nothing is a barrier", async () => {
  await visit("or-set");
  await press("Skip to the editor");
  await run(page, "Check");
  await idle();
  for (const selector of [".brief > .prose", ".lookup", ".results .verdict"]) {
    const box = await page.locator(selector).boundingBox();
    assert.ok(box && box.y >= 0 && box.y + box.height <= 720, selector);
  }

  assert.match(await page.locator(".evidence .happening").innerText(), /^Here it goes wrong/);
  assert.match((await rows(".evidence")).join(), /back again/);
  await press("Previous event");
  assert.doesNotMatch(await page.locator(".evidence .happening").innerText(), /goes wrong/);

  await press("Next event", "Be the network", "+ tea at n1", "Timer at n1", "Repeat: message 1");
  assert.deepEqual(await barriers(page), []);
});

test("different orders of merges climb to the same state of the lattice", async () => {
  await visit("laws");
  const ends = () => page.locator(".lattice .end").allTextContents();
  await press("Back to (0, 0)", "Merge (3, 0) at A", "Merge (1, 2) at B", "Merge (1, 2) at B");
  assert.deepEqual(await ends(), ["1,2", "3,0"]);
  await press("Merge (1, 2) at A", "Merge (3, 0) at B");
  assert.deepEqual(await ends(), ["3,2"]);
});
