// The service worker of the examples, in Chromium.
import assert from "node:assert/strict";
import { createServer, get } from "node:http";
import { test } from "node:test";
import { listen } from "../../../examples/launcher/site.js";
import { application } from "../../../examples/notes/server.js";
import { status } from "./examples.js";
import { profile, start, tab } from "./pages.js";
import { eventually } from "./support.js";

const { browser, pages } = await start(application);

test("a page loads offline although a file has failed while its service worker was installing", async (t) => {
  let failures = 0;
  const proxy = createServer(({ url, headers }, response) => {
    const isFromWorker = headers.referer?.endsWith("/service-worker.js");
    if (isFromWorker && url === "/page.css" && failures === 0) {
      failures++;
      return response.writeHead(502).end();
    }
    get(pages[0] + url, (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers))).on("error", () => response.destroy());
  });
  const stop = () => proxy.close().closeAllConnections();
  t.after(stop);

  const page = await tab(await profile(t, browser), `http://127.0.0.1:${await listen(proxy)}`);
  assert.equal(failures, 1);

  stop();
  await page.reload();
  await eventually(() => status(page), "Offline");
});
