// @ts-check
// Links: the same run in another browser, figures to embed, and no way from a link's code to the network.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, before, test } from "node:test";

import { readLessons, readTasks } from "../../site/tasks.mjs";
import { barriers, open, paste, run, start } from "../browser.mjs";

/** @type {Awaited<ReturnType<typeof start>>} */
let course;
/** @type {import("../browser.mjs").Page} */
let page;
/** @type {import("node:http").Server} */
let server;
/** The addresses that the server was asked for. @type {(string | undefined)[]} */
const asked = [];
let origin = "";

before(async () => {
  course = await start();
  server = createServer((request, response) => {
    asked.push(request.url);
    response.setHeader("content-type", "text/html").end(request.url === "/" ? readFileSync(`${course.folder}/index.html`) : "");
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", () => resolve(null)));
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  origin = `http://127.0.0.1:${port}/`;
  page = await course.reader();
  await page.goto(origin);
});
after(async () => {
  await course?.stop();
  server?.close();
});

/** Returns the link of the sheet that is opened with *Share*. */
async function share() {
  await page.locator("summary", { hasText: "Share" }).click();
  const link = await page.getByRole("textbox", { name: "Link" }).inputValue();
  await page.keyboard.press("Escape");
  return link;
}

const BROKEN = `function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") s.sum = 0;
  if (event.type === "add") {
    s.sum += event.delta;
    for (const peer of cx.peers) cx.send(peer, { type: "told", sum: s.sum });
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "told") s.sum = event.sum;
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: s.sum });
}
`;

test("a link shows the same failing run, and keeps the reader's own code", async () => {
  await open(page, "task/one-per-node", "G-Counter: one count per node");
  await paste(page, BROKEN);
  await run(page, "Run");
  assert.match(await run(page, "Run"), /^Wrong/);
  const story = page.locator(".results .story");
  const told = await story.innerText();
  const link = await share();
  assert.equal(page.url(), link, "the address is the link");

  const other = await course.reader();
  await other.goto(`${origin}#/task/one-per-node`);
  await paste(other, "// mine");
  await other.goto(link);
  await other.locator(".from-link", { hasText: "comes from a link" }).waitFor();
  assert.equal(await other.locator(".results .verdict").count(), 0, "nothing runs before a click");
  await run(other, "Run");
  assert.equal(await other.locator(".results .story").innerText(), told);
  await other.getByRole("button", { name: "Back to my own code" }).click();
  assert.equal(await other.locator(".workbench .cm-line").first().innerText(), "// mine");
  await other.context().close();
});

test("a damaged link says so", async () => {
  const link = await page.evaluate(() => location.href);
  await page.goto(`${link.slice(0, -40)}`);
  await page.getByRole("alert").filter({ hasText: "damaged" }).waitFor();
  await page.locator("h1", { hasText: "G-Counter: one count per node" }).waitFor();
});

test("a sandbox link holds what was done in it", async () => {
  await open(page, "sandbox", "Sandbox");
  await page.getByRole("combobox", { name: "Nodes", exact: true }).selectOption("2");
  await page.getByRole("slider", { name: "Time" }).fill("1500");
  await page.getByRole("button", { name: "+1 at n1" }).click();
  const link = await share();
  const other = await course.reader();
  await other.goto(link.replace("sandbox", "figure/sandbox"));
  await other.waitForFunction(() => [...document.querySelectorAll(".node .count")].map((text) => text.textContent).join(" ") === "3 3");
  assert.equal(await other.locator("header.site").isVisible(), false);
  await other.context().close();
});

test("an open sheet fits on every screen", async () => {
  for (const width of [1440, 1024, 700, 390]) {
    const reader = await course.reader({ viewport: { width, height: 800 } });
    await reader.goto(`${origin}#/sandbox`);
    await reader.locator("summary", { hasText: "Share" }).click();
    const { x, width: wide } = /** @type {{ x: number, width: number }} */ (await reader.locator(".sheet").boundingBox());
    assert.ok(x >= 0 && x + wide <= width, `${width}: from ${x} to ${x + wide}`);
    await reader.context().close();
  }
});

test("code cannot reach the network", async () => {
  const before = asked.length;
  const refused = await page.evaluate(async (origin) => {
    const script = `
      const attempts = [() => fetch("${origin}fetch"), () => import("${origin}import"), () => importScripts("${origin}script"),
        () => new Promise((resolve, reject) => { const socket = new WebSocket("${origin.replace("http", "ws")}socket"); socket.onopen = resolve; socket.onerror = reject; })];
      Promise.allSettled(attempts.map(async (attempt) => attempt())).then((ends) => postMessage(ends.map(({ status }) => status)));`;
    const worker = new Worker(URL.createObjectURL(new Blob([script])));
    return new Promise((resolve) => { worker.onmessage = ({ data }) => resolve(data); });
  }, origin);
  assert.deepEqual(refused, ["rejected", "rejected", "rejected", "rejected"]);
  assert.deepEqual(asked.slice(before), []);
});

const LESSONS = readLessons().map(({ name }) => `lesson/${name}`);
const PAGES = ["", "sandbox", "mistakes", "questions", "comparison", "terms", "figure/first", "figure/sandbox", "figure/gossip", "challenge/4",
  ...readTasks().map(({ name }) => `task/${name}`)];

for (const path of [...PAGES, ...LESSONS]) {
  test(`axe finds no barrier on the page "${path}", in light and dark, and it is not wider than its screen`, async () => {
    const reader = await course.reader({ bypassCSP: true });
    await reader.goto(`${origin}#/${path}`);
    await reader.locator("h1").waitFor({ state: "attached" });
    await reader.waitForFunction(() => !document.querySelector(".lesson[aria-busy]"));
    // The results of a failing run are a part of each task.
    if (path === "task/lost-update") await run(reader, "Run");
    assert.deepEqual(await barriers(reader), []);
    await reader.context().close();
  });
}

test("the course works without its solutions", async () => {
  const whole = readFileSync(`${course.folder}/index.html`, "utf8");
  const [before, data, rest] = whole.split(/(?<=<script id="tasks" type="application\/json">)([^<]*)/);
  const all = JSON.parse(data);
  for (const task of all.tasks) {
    delete task.why;
    task.solution = {};
  }
  const reader = await course.reader();
  await reader.route(`${origin}homework`, (route) => route.fulfill({ contentType: "text/html", body: before + JSON.stringify(all).replaceAll("<", "\\u003c") + rest }));
  for (const path of PAGES) {
    await reader.goto(`${origin}homework#/${path}`);
    await reader.reload();
    await reader.locator("h1").waitFor({ state: "attached" });
    assert.equal(await reader.getByText("Solution", { exact: true }).count(), 0, path);
  }
  const [task] = readTasks();
  await open(reader, `task/${task.name}`, task.title);
  await paste(reader, task.solution.javascript);
  assert.match(await run(reader, "Check"), /^Correct/);
  await reader.context().close();
});
