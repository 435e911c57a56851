// What a discard deletes, in Node and against a real site. `storage.test.js` has the races between tabs.
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { GSet, Text } from "quipu-crdt";
import { Site } from "../../../examples/launcher/site.js";
import { device, eventually, network, newStorage, redis } from "./support.js";

const [paris] = await Site.startCluster(["paris"]);
after(() => paris.kill());

const stored = async (key) => JSON.parse((await redis(paris, "QUIPU.STATE", "GET", key)) || "null");

/** Returns two tabs that have seen the removal of a text, and are offline now. */
async function afterRemoval(t, key) {
  const [link, storage] = [await network(t, paris), newStorage()];
  const tabs = [device(t, link, { storage }), device(t, link, { storage })];
  const texts = await Promise.all(tabs.map((tab) => tab.open(key, Text)));
  texts[0].insert(0, "old");
  for (const tab of tabs) await tab.sync();

  await redis(paris, "DEL", key);
  await eventually(() => texts.every(({ removed }) => removed));
  link.cut();
  return { link, storage, tabs, texts };
}

describe("discard", { concurrency: true }, () => {
  for (const by of ["handle", "key"]) {
    test(`a late one by ${by} leaves the next copy alone`, async (t) => {
      const { link, tabs, texts } = await afterRemoval(t, by);
      await texts[0].discard();
      const next = await tabs[0].open(by, Text);
      next.insert(0, "new");
      await eventually(() => tabs[1].unsavedKeys, [by]);

      await (by === "key" ? tabs[1].discard(by) : texts[1].discard());
      link.isDown = false;
      await tabs[0].sync();
      await texts[1].discard();
      await tabs[1].sync();
      assert.deepEqual([await stored(by), next.removed, tabs.flatMap(({ errors }) => errors)], ["new", false, []]);
    });
  }

  test("a late one leaves a restored copy alone", async (t) => {
    const { link, tabs, texts } = await afterRemoval(t, "restored");
    texts[0].restore();
    texts[0].insert(3, " and new");
    await eventually(() => texts[1].value, "old and new");

    await texts[1].discard();
    assert.equal(tabs[1].saved, false);
    link.isDown = false;
    await tabs[0].sync();
    assert.equal(await stored("restored"), "old and new");
  });

  test("one by key lets each tab open another type", async (t) => {
    const { link, tabs, texts } = await afterRemoval(t, "type");
    texts[0].insert(0, "unsaved");
    for (const text of texts) text.release();
    for (const tab of tabs) await assert.rejects(tab.open("type", GSet), { code: "WRONGTYPE", message: /discard\(key\)/ });

    for (const [index, tab] of tabs.entries()) {
      await tab.discard("type");
      (await tab.open("type", GSet)).add(`${index}`);
    }
    link.isDown = false;
    for (const tab of tabs) await tab.sync();
    assert.deepEqual(await stored("type"), ["0", "1"]);
  });

  test("one by key reports the unsaved changes of a removed copy that it has not opened", async (t) => {
    const { link, storage, tabs, texts } = await afterRemoval(t, "unopened");
    texts[0].insert(0, "unsaved");
    for (const tab of tabs) await tab.close();

    const later = device(t, link, { storage });
    await later.discard("unopened");
    assert.deepEqual([later.saved, later.errors.map(({ code }) => code)], [true, ["DISCARDED"]]);
  });

  for (const method of ["dropHistory", "free"]) {
    test(`one without a site deletes the copy after ${method}`, async (t) => {
      const client = device(t, []);
      const text = await client.open("local", Text);
      text.insert(0, "hello");
      text.delete(1, 3);
      text[method]();

      await text.discard();
      assert.equal((await client.open("local", Text)).value, "");
    });
  }

  test("one by key refuses to lose changes that can still be saved", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    link.cut();
    const tabs = [device(t, link, { storage }), device(t, link, { storage })];
    (await tabs[0].open("waiting", Text)).insert(0, "work");
    for (const tab of tabs) await assert.rejects(tab.discard("waiting"), { code: "UNSAVED" });
  });
});
