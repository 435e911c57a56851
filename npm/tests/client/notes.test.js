// `examples/notes` in two browsers at two sites. This test needs the built package.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { application } from "../../../examples/notes/server.js";
import { codeLines } from "./lines.js";
import { click, notes, status } from "./examples.js";
import { loseNextReply, profile, start, tab } from "./pages.js";
import { eventually, redis } from "./support.js";

const { browser, pages, sites } = await start(application);
const [paris, tokyo] = sites;

const { peers, shown, stored, type } = notes;

const titleOf = (page) => page.evaluate(() => document.querySelector("input:enabled")?.value).catch(() => "reloading");

/** Types into the title while the note is deleted, and waits for the page's question. */
async function editDuringRemoval(page, text) {
  await page.context().setOffline(true);
  await type(page, "input", "End", text);
  await redis(paris, "DEL", "note:trip");
  await page.context().setOffline(false);
  await eventually(() => page.locator("#removed").isVisible());
}

test("the data code has at most 30 lines", () =>
  assert.ok(codeLines(new URL("data.js", application.directory)) <= 30));

test("a note survives a lost reply, an offline reload and a killed site, and undo keeps the other's words", async (t) => {
  const ada = await tab(await profile(t, browser), pages[0]);
  const ken = await tab(await profile(t, browser), pages[1]);
  const everywhere = (title, body) =>
    eventually(
      () => Promise.all([shown(ada), shown(ken), stored(paris), stored(tokyo)]),
      Array(4).fill({ title, body }),
    );
  await eventually(() => Promise.all([ada, ken].map(peers)), [["Ken"], ["Ada"]]);

  const loss = await loseNextReply(ada, "/v1/states/");
  await type(ada, "input", "End", "Trip");
  await type(ada, "textarea", "End", "a map");
  await everywhere("Trip", "a map");
  assert.equal(loss.status, 200);
  await eventually(() => peers(ken), ["Ada, line 1"]);

  await ada.context().setOffline(true);
  await type(ada, "textarea", "Home", "Pack ");
  await ada.reload();
  await eventually(() => shown(ada), { title: "Trip", body: "Pack a map" });
  await eventually(() => status(ada), "Offline, with unsaved changes");
  await eventually(() => peers(ken), []);

  await tokyo.kill();
  await type(ken, "textarea", "End", " and tea");
  await eventually(() => status(ken), "Saved at paris");
  await ada.context().setOffline(false);
  await tokyo.start();
  await everywhere("Trip", "Pack a map and tea");

  await type(ada, "textarea", "End", "!");
  await everywhere("Trip", "Pack a map and tea!");
  await ken.getByRole("button", { name: "Undo" }).click();
  await eventually(async () =>
    /^Pack a map( and te| and t| and | and| an| a| )?!$/.test((await stored(paris)).body),
  );
  await ken.getByRole("button", { name: "Redo" }).click();
  await everywhere("Trip", "Pack a map and tea!");
});

test("two offline tabs keep each other's keystrokes through a compaction", async (t) => {
  const context = await profile(t, browser);
  const tabs = [await tab(context, pages[0]), await tab(context, pages[0])];
  await eventually(async () => (await Promise.all(tabs.map(status))).every((text) => /^Saved/.test(text)));
  await context.setOffline(true);
  const typeMany = (field, letter) => {
    for (let count = 0; count < 510; count++) {
      field.setRangeText(letter, 0, 0, "end");
      field.dispatchEvent(new InputEvent("input"));
    }
  };
  await Promise.all(tabs.map((page, index) => page.locator("textarea").evaluate(typeMany, `${index}`)));
  const counts = ({ body }) => ["0", "1"].map((letter) => body.split(letter).length - 1);
  for (const page of tabs) await eventually(async () => counts(await shown(page)), [510, 510]);
  await tabs[0].close();
  await tabs[1].reload();
  await eventually(async () => counts(await shown(tabs[1])), [510, 510]);
  const records = await tabs[1].evaluate(async () => {
    const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const database = await result(indexedDB.open((await indexedDB.databases())[0].name));
    return result(database.transaction("records").objectStore("records").count());
  });
  assert.ok(records < 500, `${records} records`);
  await context.setOffline(false);
  await eventually(async () => counts((await stored(tokyo)) ?? { body: "" }), [510, 510]);
});

test("a deleted note returns only if it has unsaved edits, and the user agrees", async (t) => {
  const ada = await tab(await profile(t, browser), pages[0]);
  const remove = () => redis(paris, "DEL", "note:trip");
  await type(ada, "input", "Control+a", "Old");
  await eventually(async () => [(await stored(paris))?.title, await status(ada)], ["Old", "Saved at paris"]);

  await editDuringRemoval(ada, "!");
  await click(ada, "Restore the note");
  await eventually(async () => [(await stored(paris))?.title, await status(ada)], ["Old!", "Saved at paris"]);
  assert.ok(await ada.locator("#removed").isHidden());

  await remove();
  await eventually(() => titleOf(ada), "");
  assert.equal(await redis(paris, "EXISTS", "note:trip"), "0");
});

test("the question about a deleted note survives a reload, and one answer serves all tabs", async (t) => {
  const context = await profile(t, browser);
  const tabs = [await tab(context, pages[0]), await tab(context, pages[0])];
  await type(tabs[0], "input", "Control+a", "Kept");
  await eventually(async () => [(await stored(paris))?.title, await status(tabs[0])], ["Kept", "Saved at paris"]);

  await editDuringRemoval(tabs[0], "?");
  await tabs[0].reload();
  const state = async (page) => [await titleOf(page), await status(page), await page.locator("#removed").isVisible()];
  for (const page of tabs) await eventually(() => state(page), ["Kept?", "Refused: note:trip was deleted on the server", true]);

  await click(tabs[1], "Discard my edits");
  for (const page of tabs) await eventually(() => titleOf(page), "");
  assert.equal(await redis(paris, "EXISTS", "note:trip"), "0");
});

test("the status shows that a note is too large, until it fits again", async (t) => {
  const ada = await tab(await profile(t, browser), pages[0]);
  await eventually(() => status(ada), "Saved at paris");
  await ada.locator("textarea").evaluate((field, text) => {
    field.value = text;
    field.dispatchEvent(new InputEvent("input"));
  }, randomBytes(1_200_000).toString("base64").replace(/.{70}/g, "$& "));
  await eventually(() => status(ada), "Refused: note:trip is too large for the server");

  await click(ada, "Undo");
  await eventually(() => status(ada), "Saved at paris");
});
