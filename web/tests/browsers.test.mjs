// The way of a learner through the course, in Chromium. `npm run test:firefox` follows it in Firefox.
//
// Drivers speak WebDriver, which is JSON over HTTP. So this test needs no package for them.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { pathToFileURL } from "node:url";

import { program } from "../../npm/tests/programs.js";
import { page as build } from "../build.mjs";
import { readTasks } from "../site/tasks.mjs";
import { inFolder } from "./native.mjs";

const BROWSERS = {
  geckodriver: { browserName: "firefox", "moz:firefoxOptions": { args: ["-headless"] } },
  // Chromium does not start as root with its sandbox.
  chromedriver: { browserName: "chrome", "goog:chromeOptions": { args: ["--headless", ...(process.getuid?.() === 0 ? ["--no-sandbox"] : [])] } },
};

/** Repeats `look` until it returns something true, for at most two minutes. */
async function until(look, what) {
  for (const end = Date.now() + 120_000; Date.now() < end; await pause(100)) {
    const seen = await look();
    if (seen) return seen;
  }
  assert.fail(`${what}: not within two minutes`);
}

/** Starts a browser. `visit` opens an address, and `evaluate` calls a function in the page. */
async function withBrowser(driver, capabilities, action) {
  const port = await new Promise((resolve) => {
    const server = createServer().listen(0, "127.0.0.1", () => {
      const { port } = server.address();
      server.close(() => resolve(port));
    });
  });
  const child = spawn(driver, [`--port=${port}`], { stdio: "ignore" });
  process.on("exit", () => child.kill());
  const ask = async (method, path, body) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, body: body && JSON.stringify(body), headers: { "content-type": "application/json" } });
    const { value } = await response.json();
    if (!response.ok) throw new Error(value.message);
    return value;
  };
  try {
    await until(() => ask("GET", "/status").then(({ ready }) => ready, () => false), driver);
    const { sessionId } = await ask("POST", "/session", { capabilities: { alwaysMatch: capabilities } });
    const session = `/session/${sessionId}`;
    try {
      await action({
        visit: (url) => ask("POST", `${session}/url`, { url }),
        reload: () => ask("POST", `${session}/refresh`, {}),
        evaluate: (call, ...args) => ask("POST", `${session}/execute/sync`, { script: `return (${call})(...arguments)`, args }),
      });
    } finally {
      await ask("DELETE", session);
    }
  } finally {
    child.kill();
  }
}

// These functions run in the page.
const textOf = (selector) => document.querySelector(selector)?.textContent ?? "";
const click = (name) => {
  const buttons = [...document.querySelectorAll("button, [role=button]")];
  const button = buttons.find((button) => (button.getAttribute("aria-label") ?? button.textContent).startsWith(name));
  button.dispatchEvent(new MouseEvent("click", { bubbles: true }));
};
const write = (source) => {
  const editor = document.querySelector(".workbench .cm-content");
  editor.focus();
  document.execCommand("selectAll");
  document.execCommand("insertText", false, source);
};
const seek = (time) => {
  const line = document.querySelector("input[type=range]");
  // A cluster starts when it is seen.
  line.scrollIntoView();
  line.value = time;
  line.dispatchEvent(new Event("input", { bubbles: true }));
};
const forgetResults = () => document.querySelector(".results").replaceChildren();
const counts = () => [...document.querySelectorAll(".node .count")].map((text) => text.textContent).join(" ");

/** Solves a task, reloads the page, and cuts links of a cluster in its past. */
async function learn({ visit, reload, evaluate }, address) {
  const shows = (call, expected, ...args) => until(async () => expected.test(await evaluate(call, ...args)), expected);
  const run = async (button, verdict) => {
    // While something runs, this button stops it.
    await shows(textOf, /^Run$/, ".workbench .once");
    await evaluate(forgetResults);
    await evaluate(click, button);
    await shows(textOf, verdict, ".results .verdict");
  };
  const { name, title, solution } = readTasks().find(({ name }) => name === "one-per-node");
  await visit(address);
  await shows(textOf, /^Count on several machines/, "h1");
  await visit(`${address}#/task/${name}`);
  await shows(textOf, new RegExp(title), "h1");
  await run("Run", /^Wrong/);
  await evaluate(write, "function node() {\n  later();\n}");
  await run("Run", /^Error in line 2/);
  await shows(textOf, /later/, ".results");
  await evaluate(write, solution.javascript);
  await run("Check", /^Correct in every check/);
  await reload();
  await shows(textOf, /The counter is the sum/, ".workbench .cm-content");

  await visit(`${address}#/sandbox`);
  await shows(textOf, /^Sandbox/, "h1");
  await evaluate(seek, 1100);
  await shows(counts, /^3 3 3$/);
  await evaluate(click, "+1 at n0");
  await evaluate(seek, 1900);
  await shows(counts, /^4 4 4$/);
  for (const other of ["n1", "n2"]) {
    await evaluate(seek, 1090);
    await evaluate(click, `Link between n0 and ${other}`);
  }
  await evaluate(seek, 1900);
  await shows(counts, /^4 3 3$/);
}

const driver = process.env.QUIPU_WEBDRIVER ?? "chromedriver";
const capabilities = BROWSERS[driver];

test(`a learner's way in ${capabilities.browserName}`, () => inFolder(async (folder) => {
  program(driver);
  if (driver === "geckodriver") program("firefox", "firefox-esr");
  writeFileSync(join(folder, "index.html"), await build({ minify: true }));
  await withBrowser(driver, capabilities, (browser) => learn(browser, pathToFileURL(join(folder, "index.html")).href));
}));
