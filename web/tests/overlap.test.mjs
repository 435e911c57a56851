// @ts-check
// Nothing covers a figure: each task's page after a failed check, at three widths, in Chromium.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { readTasks } from "../site/tasks.mjs";
import { open, run, start } from "./browser.mjs";

const SCREENS = [{ width: 1280, height: 720 }, { width: 1920, height: 1080 }, { width: 390, height: 844 }];

/** @type {Awaited<ReturnType<typeof start>>} */
let course;
/** @type {import("./browser.mjs").Page} */
let page;

before(async () => {
  course = await start();
  page = await course.reader();
  await page.goto(`${course.address}#/terms`);
});
after(() => course?.stop());

/** Scrolls each figure through the window, and names the elements that lie over it at any position. Runs in the page. */
function coverings() {
  const fractions = [0.02, 0.25, 0.5, 0.75, 0.98];
  const found = new Set();

  for (const figure of document.querySelectorAll(".cluster, figure.picture, .explorer")) {
    let probes = 0;
    for (const block of /** @type {const} */ (["end", "center", "start"])) {
      figure.scrollIntoView({ block, behavior: "instant" });
      const { left, width, ...box } = figure.getBoundingClientRect().toJSON();
      const [top, bottom] = [Math.max(box.top, 0), Math.min(box.bottom, innerHeight)];
      const hits = fractions.flatMap((x) => fractions.flatMap((y) => document.elementFromPoint(left + x * width, top + y * (bottom - top)) ?? []));
      probes += hits.length;

      // The probe at a rounded corner reaches the element behind the figure.
      const others = hits.filter((hit) => !figure.contains(hit) && !hit.contains(figure));
      for (const hit of others) found.add(`.${hit.closest("[class]")?.className} covers .${figure.className}`);
    }
    if (probes < 3 * fractions.length ** 2) found.add(`.${figure.className} is partly outside the window`);
  }
  return [...found];
}

for (const { slug, title } of readTasks()) {
  test(`${slug}: nothing covers a figure after a failed check`, async () => {
    await open(page, `task/${slug}`, title);
    const verdict = await run(page, "Check");
    assert.match(verdict, /^Wrong|too slow/);
    await page.waitForFunction(() => !document.querySelector('.cluster:not([aria-busy="false"])'));
    assert.equal(await page.locator(".evidence .cluster, .evidence .picture").count(), 2);

    for (const screen of SCREENS) {
      await page.setViewportSize(screen);
      await page.evaluate(() => new Promise((resume) => requestAnimationFrame(() => requestAnimationFrame(resume))));
      assert.deepEqual(await page.evaluate(coverings), [], `at ${screen.width} px`);
    }
  });
}
