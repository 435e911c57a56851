// @ts-check
// The page of `quipu demo --sites`, used as its guide says.
//
// With QUIPU_PICTURES=FOLDER, the pictures of the README are written there.

import assert from "node:assert/strict";
import { execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";

import { program } from "../../npm/tests/programs.js";
import { barriers, launch } from "./browser.mjs";
import { quipu } from "./native.mjs";

/** @typedef {import("./browser.mjs").Page} Page */

/** @type {import("node:child_process").ChildProcess} */
let demo;
/** @type {Awaited<ReturnType<typeof launch>>} */
let browser;
let address = "";

before(async () => {
  program("redis-cli");
  browser = await launch();
  demo = spawn(quipu(), ["demo", "--sites", "--no-open", "--port", "0"], { stdio: ["ignore", "pipe", "inherit"] });
  process.on("exit", () => demo.kill("SIGINT"));
  const [line] = await once(createInterface(/** @type {import("node:stream").Readable} */ (demo.stdout)), "line");
  address = line.match(/http:\S+/)[0];
});

after(async () => {
  await browser?.stop();
  if (!demo) return;
  demo.kill("SIGINT");
  const [code] = await once(demo, "exit");
  assert.equal(code, 0);
});

/** @param {Page} page @param {string} name */
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();

/** Waits until the likes of all sites are as expected.
 * @param {Page} page
 * @param {number[]} likes
 */
const shows = (page, likes) => page.waitForFunction((likes) => [...document.querySelectorAll("#likes .number")].map((number) => number.textContent).join() === likes, likes.join());

test("sites that are cut off from each other count, and agree when the links are healed", async () => {
  const page = await browser.reader({ viewport: { width: 1240, height: 900 }, deviceScaleFactor: 1.5, bypassCSP: true });
  await page.goto(address);
  await press(page, "Cut Tokyo off");
  await page.getByRole("status").getByText("Tokyo is cut off").waitFor();
  assert.deepEqual((await page.locator(".link b").allTextContents()).sort(), ["Cut", "Cut", "Up"], "a label gives the state of its link");
  for (const site of ["Paris", "Paris", "Paris", "Tokyo", "Tokyo"]) await press(page, `Like in ${site}`);
  await shows(page, [3, 2, 3]);
  // A command of the page does the same in a terminal.
  const command = await page.locator("#likes code").innerText();
  assert.match(command, /^redis-cli -p \d+ INCR likes$/);
  execSync(command);
  await shows(page, [3, 3, 3]);
  await press(page, "Add apples in Tokyo");
  await press(page, "Like in Tokyo");
  await shows(page, [3, 4, 3]);
  assert.deepEqual(await barriers(page), []);
  await pictures(page);

  await press(page, "Heal all links");
  await page.getByRole("status").getByText("all three now show 7").waitFor();
  await shows(page, [7, 7, 7]);
  assert.deepEqual(await barriers(page), []);
  await page.context().close();
});

test("a lock and lamps are refused in plain words while their site cannot be reached, and a stopped site comes back", async () => {
  const page = await browser.reader({ bypassCSP: true });
  await page.goto(address);
  await press(page, "Take the lock in Tokyo");
  await press(page, "Release the lock in Tokyo");
  await press(page, "Up click to cut the link between Paris and Tokyo");
  await press(page, "Up click to cut the link between Tokyo and Oslo");
  await page.getByRole("status").getByText("Tokyo is cut off").waitFor();
  await press(page, "Take the lock in Tokyo");
  // Tokyo notices the cut a moment later. Until then, it asks the home, and gets no answer.
  await page.getByRole("status").getByText(/Tokyo can neither take nor release the lock|No home has answered Tokyo/).waitFor();
  assert.deepEqual(await barriers(page), []);
  // Tokyo has three of the ten lamps.
  for (let lamp = 0; lamp < 4; lamp++) await press(page, "Buy a lamp in Tokyo");
  await page.getByRole("status").getByText("Tokyo has no lamp of its own left").waitFor();
  await press(page, "Heal all links");
  await page.getByRole("status").getByText("7 lamps are left").waitFor();
  await press(page, "Stop the server in Oslo");
  await page.getByRole("status").getByText("Oslo has stopped").waitFor();
  assert.deepEqual(await barriers(page), []);
  await press(page, "Start the server in Oslo");
  await press(page, "Like in Oslo");
  await page.context().close();
});

test("a button sends nothing while it waits, nor for the second half of a double click", async () => {
  const page = await browser.reader();
  const slowReply = Promise.withResolvers();
  /** @type {(string | undefined)[]} */
  const commands = [];
  await page.route("**/commands", async (route) => {
    commands.push(route.request().postData()?.split(" ")[0]);
    await slowReply.promise;
    await route.continue();
  });
  await page.goto(address);

  const take = page.getByRole("button", { name: "Take the lock in Paris", exact: true });
  await take.click();
  await page.locator("button[aria-busy=true]").waitFor();
  await take.click();
  slowReply.resolve(undefined);

  const release = page.getByRole("button", { name: "Release the lock in Paris", exact: true });
  await release.and(page.locator(":not([aria-busy])")).dispatchEvent("click", { detail: 2 });
  await release.click();
  await take.waitFor();
  assert.equal(commands.length, 2, commands.join());
  await page.context().close();
});

test("a page that nobody sees receives nothing, and shows the present state later", async () => {
  const [hidden, other] = [await browser.reader(), await browser.reader()];
  await Promise.all([hidden, other].map((page) => page.goto(address)));
  const likes = (/** @type {Page} */ page) => page.locator("#likes .number").first().innerText();
  await other.getByRole("button", { name: "Like in Paris", exact: true }).waitFor();
  const before = Number(await likes(other));
  await shows(hidden, [before, before, before]);
  const hide = (/** @type {boolean} */ isHidden) => hidden.evaluate((isHidden) => {
    Object.defineProperty(document, "hidden", { value: isHidden, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, isHidden);
  await hide(true);
  await press(other, "Like in Paris");
  const after = before + 1;
  await shows(other, [after, after, after]);
  assert.equal(await likes(hidden), String(before));
  await hide(false);
  await shows(hidden, [after, after, after]);
  await Promise.all([hidden, other].map((page) => page.context().close()));
});

test("a lock and its fencing token survive when the home is killed", async () => {
  const page = await browser.reader({ bypassCSP: true });
  await page.goto(address);
  const home = await page.locator(".node.home strong").innerText();
  const [holder, other] = ["Oslo", "Tokyo", "Paris"].filter((site) => site !== home);
  await press(page, `Take the lock in ${holder}`);
  const lock = page.locator("#lock").getByRole("group", { name: other });
  const token = await lock.getByText(/^token \d+$/).innerText();
  await press(page, `Kill the server in ${home}`);
  await page.getByText(new RegExp(`has been elected as the home, in term \\d+. ${holder} still holds the lock, with the same fencing token`)).waitFor();
  await page.getByText(/locks were granted again in \d+\.\d\d s/).waitFor();
  assert.notEqual(await page.locator(".node.home strong").innerText(), home);
  await press(page, `Take the lock in ${other}`);
  await page.getByRole("status").getByText(`because ${holder} has it`).waitFor();
  assert.equal(await lock.locator(".token").innerText(), token);
  for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
    await page.emulateMedia({ colorScheme });
    assert.deepEqual(await barriers(page), []);
  }
  await press(page, `Release the lock in ${holder}`);
  await press(page, `Start the server in ${home}`);
  await page.locator("#home").getByRole("group", { name: home }).getByText("follows").waitFor();
  await page.context().close();
});

test("with all sites stopped, none decides about the lock", async () => {
  const page = await browser.reader();
  await page.goto(address);
  for (const site of ["Paris", "Tokyo", "Oslo"]) await press(page, `Stop the server in ${site}`);
  await page.getByRole("status").getByText("no site runs now").waitFor();
  await page.getByText("No site is running that could grant it.").waitFor();
  for (const site of ["Paris", "Tokyo", "Oslo"]) await press(page, `Start the server in ${site}`);
  await page.getByRole("button", { name: "Like in Oslo", exact: true }).click();
  await page.context().close();
});

/** Writes the pictures of the README.
 * @param {Page} page
 */
async function pictures(page) {
  if (!process.env.QUIPU_PICTURES) return;
  await page.setViewportSize({ width: 1240, height: 900 });
  for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: join(process.env.QUIPU_PICTURES, `demo-${colorScheme}.png`), clip: { x: 0, y: 0, width: 1240, height: 638 } });
  }
}
