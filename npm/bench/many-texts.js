// Measures how long Chromium takes to load 1,000 small texts over a slow link: `node bench/many-texts.js [ROUND_TRIP_MS]`,
// after `npm run build`. `QUIPU` names the program. The server has its default limits.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { createConnection, createServer as createRelay } from "node:net";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { Text } from "quipu-crdt";
import { sign } from "quipu-crdt/token";
import { PASSWORD, Site, TOKEN_SECRET, listen } from "../../examples/launcher/site.js";
import { launch } from "../tests/browser.js";

const ROUND_TRIP_MS = Number(process.argv[2] ?? 50);
const TEXTS = 1000;
const RUNS = 5;

const APPLICATION = `
  import { Text } from "quipu-crdt";
  import { connect } from "quipu-crdt/client";

  window.load = async (site, token) => {
    const start = performance.now();
    const client = connect(site, { token });
    const texts = await Promise.all(Array.from({ length: ${TEXTS} }, (_, at) => client.open("title:" + at, Text)));
    await client.sync();
    return [performance.now() - start, texts.every((text, at) => text.value === "title " + at)];
  };`;

/** Serves the application, and returns its origin. */
async function servePage() {
  const stdin = { contents: APPLICATION, resolveDir: fileURLToPath(new URL(".", import.meta.url)) };
  const [script] = (await build({ stdin, bundle: true, minify: true, write: false })).outputFiles;
  const server = createServer((_, response) => {
    response.setHeader("content-type", "text/html; charset=utf-8").end(`<!doctype html><script>${script.text}</script>`);
  });
  return `http://127.0.0.1:${await listen(server.unref())}`;
}

/**
 * Starts a relay that delays both directions, and returns its address.
 *
 * @param {Site} site
 */
async function slowLink(site) {
  const relay = createRelay((near) => {
    const far = createConnection(Number(new URL(site.url).port), "127.0.0.1");
    for (const [from, to] of [[near, far], [far, near]]) {
      from.setNoDelay().on("error", () => {});
      from.on("data", (data) => setTimeout(() => to.write(data), ROUND_TRIP_MS / 2));
      from.on("close", () => setTimeout(() => to.destroy(), ROUND_TRIP_MS / 2));
    }
  });
  return `http://127.0.0.1:${await listen(relay.unref())}`;
}

/** @param {Site} site */
async function createTexts(site) {
  const commands = Array.from({ length: TEXTS }, (_, at) => {
    const base64 = Buffer.from(new Text().insert(0, `title ${at}`)).toString("base64");
    return ["QUIPU.STATE", "JOIN", `title:${at}`, { base64 }];
  });
  const headers = { authorization: `Bearer ${PASSWORD}` };
  await fetch(`${site.url}/v1/commands`, { method: "POST", headers, body: JSON.stringify(commands) });
}

const origin = await servePage();
const [site] = await Site.startCluster(["paris"], [origin]);
const [browser, link] = await Promise.all([launch(), slowLink(site), createTexts(site)]);

const times = [];
for (let run = 0; run < RUNS; run++) {
  // Each page has an empty storage, and each user a full burst of requests.
  const page = await browser.newPage();
  await page.goto(origin);
  const token = sign(TOKEN_SECRET, { user: `user ${run}`, write: ["title:*"] });
  const [time, isCorrect] = await page.evaluate(`load("${link}", "${token}")`);
  assert.ok(isCorrect);
  times.push(Math.round(time));
  await page.close();
}
console.log(`${TEXTS} texts at a round trip of ${ROUND_TRIP_MS} ms: ${times.sort((a, b) => a - b).join(", ")} ms`);

await Promise.all([browser.close(), site.kill()]);
