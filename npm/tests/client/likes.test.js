// A page with only a counter, in Chromium. These tests need no WebAssembly.
import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { loseNextReply, profile, start, tab } from "./pages.js";
import { eventually, redis } from "./support.js";

const { browser, pages, sites } = await start({
  directory: new URL("likes/", import.meta.url),
  grant: { user: "visitor", write: ["likes:*"] },
});
const [paris, tokyo] = sites;

const shown = (page) => page.locator("output").textContent();
const like = async (page) => (
  await page.waitForFunction(() => window.likes),
  page.getByRole("button").click()
);

test("the page has under 29 kB with gzip, and no WebAssembly", async (t) => {
  const page = await browser.newPage({ serviceWorkers: "block" });
  t.after(() => page.close());
  const responses = [];
  page.on(
    "response",
    (response) => response.url().startsWith(`${pages[0]}/`) && responses.push(response.text()),
  );
  await page.goto(`${pages[0]}/?size`);
  await like(page);
  await page.evaluate(() => window.server.sync());
  const files = await Promise.all(responses);
  const bytes = files.reduce((sum, text) => sum + gzipSync(text, { level: 9 }).length, 0);
  t.diagnostic(`${bytes} bytes`);
  assert.ok(bytes < 29_000, `${bytes} bytes`);
  assert.doesNotMatch(files.join(), /WebAssembly|\.wasm/);
});

test("likes count once through a lost reply, offline reloads, a closed tab and a killed site", async (t) => {
  const [ada, ken] = [await profile(t, browser), await profile(t, browser)];
  const [first, theirs] = [await tab(ada, pages[0]), await tab(ken, pages[1])];
  await theirs.waitForFunction(() => window.likes?.loaded);
  await theirs.evaluate(
    () => ((window.values = []), window.likes.subscribe((value) => window.values.push(value))),
  );
  const loss = await loseNextReply(first, "/v1/sources/");
  await like(first);
  await first.evaluate(() => window.server.sync());
  assert.equal(loss.status, 200);
  await eventually(() => shown(theirs), "1");

  await ada.setOffline(true);
  await like(first);
  await first.reload();
  await like(first);
  assert.equal(await redis(paris, "GET", "likes:"), "1");
  // Chromium's emulated offline mode can let a request through while a tab opens or closes.
  const second = await tab(ada, pages[0]);
  await eventually(() => shown(second), "3");
  await like(first);
  await eventually(() => shown(second), "4");
  await first.close();

  await tokyo.kill();
  await ada.setOffline(false);
  await eventually(() => shown(theirs), "4");
  await like(theirs);
  await eventually(() => shown(second), "5");
  await tokyo.start();
  await eventually(() => redis(tokyo, "GET", "likes:"), "5");
  const values = await theirs.evaluate(() => window.values);
  assert.deepEqual(values, values.toSorted());
});
