// Nodes run in a browser's workers: in Python, with Pyodide from a folder beside the page, and without taking all of the memory.

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { chromium } from "playwright-core";

import { chromiumPath } from "../../npm/tests/programs.js";
import { bundle, page as build, stdio } from "../build.mjs";

const pyodide = fileURLToPath(new URL("../node_modules/pyodide/", import.meta.url));
const types = { js: "text/javascript", mjs: "text/javascript", wasm: "application/wasm", json: "application/json" };

/** Serves the page's parts with a script that provides the engine, and Pyodide. */
async function serve() {
  const html = await build({ minify: true });
  const entry = "engine/index.js";
  const { script } = await bundle(entry, { plugins: [stdio], globalName: "quipu" });
  const parts = html.match(/<script id="(module|worker)"[^]*?<\/script>/g).join("");
  const server = createServer(({ url }, response) => {
    if (url === "/") return response.setHeader("content-type", "text/html").end(`<!doctype html><meta charset="utf-8">${parts}<script>${script}</script>`);
    const file = join(pyodide, url.replace("/pyodide/", ""));
    if (!existsSync(file)) return response.writeHead(404).end();
    response.setHeader("content-type", types[file.split(".").at(-1)] ?? "application/octet-stream").end(readFileSync(file));
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return server;
}

/** Calls a function in a page that has the engine. */
async function inPage(call, argument) {
  const executablePath = chromiumPath();
  const server = await serve();
  const browser = await chromium.launch({ executablePath, args: ["--no-sandbox"] });
  try {
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${server.address().port}/`);
    return await page.evaluate(call, argument);
  } finally {
    await browser.close();
    server.close();
  }
}

const OPTIONS = { workload: "g-counter", timeLimit: 1, seed: 1 };

test("a node in Python passes in the browser", async () => {
  const source = readFileSync(new URL("../../crates/quipu-lessons/topics/maximum/solution.py", import.meta.url), "utf8");
  const report = await inPage(async ([source, options]) => {
    const engine = await globalThis.quipu.createEngine();
    return engine.test({ language: "python", source }, options);
  }, [source, OPTIONS]);
  assert.deepEqual([report.problem, report.valid], [null, true]);
});

test("a page survives nodes that allocate without end", async () => {
  const leaks = ["for (;;) all.push(new Array(1e6).fill(0));", "all.push(Array.from({ length: 1e6 }, () => ({}))); cx.after(1, 'more');"];
  const problems = await inPage(async ([leaks, options]) => {
    const engine = await globalThis.quipu.createEngine();
    const problems = [];
    for (const leak of leaks) {
      const source = `const all = [];\nfunction node(event, cx) { ${leak} }`;
      problems.push((await engine.test({ language: "javascript", source }, options)).problem);
    }
    return problems;
  }, [leaks, OPTIONS]);
  for (const { line, message } of problems) assert.deepEqual([line, /more and more memory/.test(message)], [2, true]);
});
