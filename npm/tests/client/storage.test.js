// Failures of IndexedDB, and races between tabs, in Chromium. These tests need the built package.
/* global IndexedDbStorage, clearStorage, deliverMessages, dropConnections, holdMessages, stored, tab, visit */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { openPage } from "../bindings/page.js";
import { eventually } from "./support.js";

const { page, errors, origin } = await openPage("../client/storage-page.js");
beforeEach(() => page.goto(origin));
afterEach(() => assert.deepEqual(errors.splice(0), []));

const holds = (storage, expected) => eventually(() => page.evaluate((storage) => stored(storage), storage), expected);
const reports = (expected) => eventually(() => page.evaluate(() => tab.codes), expected);

test("a connection that closes without an event is opened again", async () => {
  await page.evaluate(async () => {
    globalThis.tab = await visit("dropped");
    dropConnections("dropped");
    tab.list.add("tea");
    tab.likes.add();
    await tab.client.close();
  });
  await holds("dropped", [["tea"], 1]);
  await reports([]);
});

test("transactions keep their order on a new connection", async () => {
  const value = await page.evaluate(async () => {
    const storage = new IndexedDbStorage("order");
    const append = (letter) => storage.update("group", (records) => new Map([["id", (records.get("id") ?? "") + letter]]));
    await append("a");

    dropConnections("order");
    for (const letter of "bcdefgh") await void append(letter);
    return (await storage.read("group")).records.get("id");
  });
  assert.equal(value, "abcdefgh");
});

for (const isRecreated of [false, true]) {
  test(`records that vanish with the connection are written again${isRecreated ? ", also into a new tab's database" : ""}`, async () => {
    const storage = `vanished ${isRecreated}`;
    await page.evaluate(async (storage) => (globalThis.tab = await visit(storage)).likes.add(), storage);
    await holds(storage, [[], 1]);

    await page.evaluate((storage) => clearStorage(storage).then(() => {}), storage);
    if (isRecreated) await holds(storage, [[], 0]);
    await page.evaluate(() => void tab.list.add("tea"));
    await reports(isRecreated ? [] : ["STORAGE"]);
    await holds(storage, [["tea"], 1]);
  });
}

for (const [name, sites] of [["with a site", [origin]], ["without a site", []]]) {
  test(`changes during an outage of the storage are written when it ends, ${name}`, async () => {
    await page.evaluate(async ([storage, sites]) => {
      globalThis.tab = await visit(storage, sites);
      indexedDB.open = () => {
        throw new DOMException("the connection is lost", "UnknownError");
      };
      dropConnections(storage);
      tab.list.add("tea");
      tab.likes.add();
    }, [`outage ${name}`, sites]);
    await reports(["STORAGE"]);

    await page.evaluate(() => delete indexedDB.open);
    await holds(`outage ${name}`, [["tea"], 1]);
    await eventually(() => page.evaluate(() => tab.list.saved), sites.length === 0);
  });

  test(`a discard keeps a change that its tab has not heard of, ${name}`, async () => {
    await page.evaluate(async ([storage, sites]) => {
      const [one, other] = [await visit(storage, sites), await visit(storage, sites)];
      holdMessages(storage);
      one.list.add("unseen");
      await one.client.close();
      await other.list.discard();
    }, [`unseen ${name}`, sites]);
    await holds(`unseen ${name}`, [["unseen"], 0]);
  });

  test(`a change to a discarded copy is reported, and stays out of the next one, ${name}`, async () => {
    await page.evaluate(async ([storage, sites]) => {
      globalThis.tab = await visit(storage, sites);
      holdMessages(storage);
      await (await visit(storage, sites)).list.discard();
      const next = await visit(storage, sites);
      next.list.add("new");
      await next.client.close();

      tab.list.add("late");
      deliverMessages(storage);
    }, [`late ${name}`, sites]);
    await reports(["DISCARDED"]);
    await holds(`late ${name}`, [["new"], 0]);
  });
}

test("the default storage is found after a site was added, and after the first one was dropped", async () => {
  const shown = await page.evaluate(async () => {
    const shown = [];
    for (const paths of [["/b"], ["/b", "/a"], ["/a"]]) {
      const { client, likes } = await visit(undefined, paths);
      likes.add();
      shown.push(likes.value);
      await client.close();
    }
    return shown;
  });
  assert.deepEqual(shown, [1, 2, 3]);
});
