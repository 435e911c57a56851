// Helpers of the tests in Chromium.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after } from "node:test";
import { serve } from "../../../examples/launcher/pages.js";
import { launch } from "../browser.js";
import { eventually } from "./support.js";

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
  // The promise `ready` would never settle if the worker failed to install.
  await eventually(() => page.evaluate(async () => (await navigator.serviceWorker.getRegistration())?.active?.state), "activated");
  return page;
}

/**
 * Lets the next change of the page under `path` reach the server, and loses its reply together with the
 * WebSocket. The page must hold the connection. Resolves once that is armed.
 */
export async function loseNextReply(page, path) {
  const loss = { status: undefined };
  const name = `onLoss${randomUUID().slice(0, 8)}`;
  await page.exposeFunction(name, (status) => (loss.status = status));
  await page.evaluate(armLoss, [name, path === "/v1/states/" ? `post ${path}|delta ` : `post ${path}`]);
  return loss;
}

/** Runs in the page. */
function armLoss([report, pattern]) {
  const { send } = WebSocket.prototype;
  WebSocket.prototype.send = function (text) {
    const [, tag] = new RegExp(`^(\\d+ \\d+) (?:${pattern})`, "m").exec(text) ?? [];
    if (tag) {
      WebSocket.prototype.send = send;
      this.onmessage = async ({ data }) => {
        const [, status] = new RegExp(`^${tag} (\\d+)`, "m").exec(data) ?? [];
        if (!status) return;
        await window[report](status === "204" ? 200 : Number(status));
        this.close();
      };
    }
    send.call(this, text);
  };
}
