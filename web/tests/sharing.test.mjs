// A link shows what its author saw: a failure that only the search finds, and the moves of a reader who is the network.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { readTasks } from "../site/tasks.mjs";
import { RARELY_WRONG } from "./attempts.mjs";
import { paste, run, start } from "./browser.mjs";

let course;
before(async () => { course = await start(); });
after(() => course?.stop());

async function readerAt(t, hash) {
  const reader = await course.reader();
  t.after(() => reader.context().close());
  await reader.goto(course.address + hash);
  return reader;
}

async function sharedHash(page) {
  await page.locator("summary", { hasText: "Share" }).click();
  return (await page.getByRole("textbox", { name: "Command" }).inputValue()).split('"')[1];
}

test("Run repeats the check whose failure a link is about", async (t) => {
  const [[task, , source]] = RARELY_WRONG;
  const author = await readerAt(t, `#/task/${task}`);
  await paste(author, source);
  assert.equal(await run(author, "Check"), "Wrong in a short execution");

  const reader = await readerAt(t, await sharedHash(author));
  assert.equal(await run(reader, "Run"), "Wrong in a short execution");
  assert.equal(await reader.locator(".results .story").innerText(), await author.locator(".results .story").innerText());
});

test("a sandbox link has the moves by hand", async (t) => {
  const author = await readerAt(t, "#/sandbox");
  await author.getByRole("combobox", { name: "Version" }).selectOption("start");
  await author.getByRole("button", { name: "Be the network" }).click();
  await author.locator(".hand").waitFor();
  for (const name of ["+1 at n0", "+1 at n1", "Deliver all and check"]) await author.getByRole("button", { name }).click();
  await author.getByText("You broke it.").waitFor();

  const hash = await sharedHash(author);
  for (const link of [hash, hash.replace("sandbox", "figure/sandbox")]) {
    const reader = await readerAt(t, link);
    await reader.getByText("You broke it.").waitFor();
    assert.equal(await reader.locator(".hand .outcome").innerText(), await author.locator(".hand .outcome").innerText());
  }
});

test("a double click on Run runs the code once", async (t) => {
  const reader = await readerAt(t, `#/task/${readTasks()[0].slug}`);
  await reader.getByRole("button", { name: "Run", exact: true }).dblclick();
  await reader.locator(".results .story").waitFor();
  assert.doesNotMatch(await reader.locator(".results").innerText(), /Stopped|`/);
});
