// Helpers of the tests in Chromium.
import assert from "node:assert/strict";
import { after } from "node:test";
import { serve } from "../../../examples/launcher/pages.js";
import { launch } from "../browser.js";

/** Serves an application at two sites, and starts Chromium. All of it is stopped after the tests. */
export async function start(application) {
  const [browser, served] = await Promise.all([launch(), serve(application)]);
  after(() => Promise.all([browser.close(), served.close()]));
  return { browser, ...served };
}

/** Returns a browser profile with its own storage. An exception in one of its pages fails the test. */
export async function profile(t, browser) {
  const context = await browser.newContext();
  const errors = [];
  context.on("weberror", (error) => errors.push(error.error()));
  t.after(async () => {
    await context.close();
    assert.deepEqual(errors, []);
  });
  return context;
}

/** Opens a tab, and waits until the page can be reloaded offline. */
export async function tab(context, url) {
  const page = await context.newPage();
  await page.goto(url);
  await page.evaluate(() => navigator.serviceWorker.ready.then(() => {}));
  return page;
}

/**
 * Lets the next POST request to `path` reach the server, and loses its response. Resolves once that is armed.
 */
export async function loseNextReply(page, path) {
  const loss = { status: undefined };
  const lose = async (route) => {
    loss.status = (await route.fetch()).status();
    await route.abort("connectionreset");
  };
  await page.context().route((url) => url.pathname.startsWith(path), lose, { times: 1 });
  return loss;
}
