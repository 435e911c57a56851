// Random use of the client by two devices with two tabs each, in Chromium and against a real site.
//
// The invariant: a change whose call has returned is on the server, is still waiting with `saved` false, was discarded by a
// call that had seen it, or was reported to `onError`.
//
// QUIPU_SEED is the first seed, and QUIPU_RUNS their number. A seed fixes the steps, but not the timing of the browser.
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { PASSWORD, Site } from "../../../examples/launcher/site.js";
import { openPage } from "../bindings/page.js";
import { network, tokenFor } from "./support.js";

const FIRST_SEED = Number(process.env.QUIPU_SEED ?? 1);
const RUNS = Number(process.env.QUIPU_RUNS ?? 6);
const STEPS = 100;

const { page: firstPage, origin } = await openPage("../client/model/actions.js");
const [paris] = await Site.startCluster(["paris"], [origin]);
after(() => paris.kill());

/**
 * @param {import("node:test").TestContext} t
 * @param {number} seed
 */
async function runSeed(t, seed) {
  // Chromium delays the WebSockets of a page after many have failed, so each run has its own.
  const page = await firstPage.context().browser().newPage();
  t.after(() => page.close());
  const exceptions = [];
  page.on("pageerror", (error) => exceptions.push(error.stack));

  const links = [await network(t, paris), await network(t, paris, { hasWebSocket: seed % 2 === 0 })];
  await page.exposeFunction("setNetwork", (url, state) => {
    const link = links.find((link) => link.url === url);
    const losses = state === "losing a reply" ? ["reply"] : [];
    link.lose = () => losses.pop();
    if (state === "down") link.cut();
    if (state === "up") link.isDown = false;
  });
  await page.goto(origin);

  const devices = [`laptop-${seed}`, `phone-${seed}`].map((user, index) => ({
    storage: user,
    url: links[index].url,
    token: tokenFor({ user, write: ["*"] }),
  }));
  const settings = { seed, steps: STEPS, site: paris.url, password: PASSWORD, devices };
  const { fates, failure } = await page.evaluate((settings) => globalThis.run(settings), settings);

  assert.ok(!failure, `${failure}\nrepeat with: QUIPU_SEED=${seed} QUIPU_RUNS=1 node tests/client/model.test.js`);
  assert.deepEqual(exceptions, []);
  t.diagnostic([...new Set(fates)].map((fate) => `${fates.filter((other) => other === fate).length} ${fate}`).join(", "));
}

describe("no change is lost silently", { concurrency: 3 }, () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + RUNS; seed++) test(`seed ${seed}`, (t) => runSeed(t, seed));
});
