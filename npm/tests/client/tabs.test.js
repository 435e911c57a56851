// The connection that the tabs of a browser share, in Chromium. These tests need the built package.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { Text } from "quipu-crdt";
import { PASSWORD, Site, listen } from "../../../examples/launcher/site.js";
import { launch } from "../browser.js";
import { profile } from "./pages.js";
import { eventually, network, redis, tokenFor } from "./support.js";

const contents = `
  import { Text } from "quipu-crdt";
  import { connect } from "quipu-crdt/client";
  window.Note = { title: Text, body: Text };
  window.QuipuText = Text;
  window.errors = [];
  window.join = (site, token) => (window.server = connect(site, { token, onError: ({ code }) => errors.push(code) }));`;
const stdin = { contents, resolveDir: fileURLToPath(new URL(".", import.meta.url)) };
const [script] = (await build({ stdin, bundle: true, write: false })).outputFiles;

const pages = createServer((_, response) => {
  response.setHeader("content-type", "text/html; charset=utf-8").end(`<!doctype html><script>${script.text}</script>`);
});
const origin = `http://127.0.0.1:${await listen(pages)}`;
const [browser, [paris]] = await Promise.all([launch(), Site.startCluster(["paris"], [origin])]);
after(() => Promise.all([browser.close(), paris.kill(), pages.close().closeAllConnections()]));

/** Opens a tab with a client, whose counter of `key` is `likes`. */
async function tab(context, site, key, grant = { user: "ada", write: ["*"] }) {
  const page = await context.newPage();
  await page.goto(origin);
  const open = async ([url, token, key]) => void (window.likes = await window.join(url, token).counter(key));
  await page.evaluate(open, [site.url, tokenFor(grant), key]);
  return page;
}

const inAll = (tabs, read) => Promise.all(tabs.map((page) => page.evaluate(read)));
const like = (page) => page.evaluate(() => (window.likes.add(), window.server.sync()));

/** Checks that a change of each tab reaches all others. */
async function assertShared(tabs, key) {
  const before = Number(await redis(paris, "GET", key));
  await Promise.all(tabs.map(like));
  await redis(paris, "INCR", key);
  const expected = tabs.map(() => [before + tabs.length + 1, true, []]);
  await eventually(() => inAll(tabs, () => [window.likes.value, window.server.online, window.errors]), expected);
}

for (const hasWebSocket of [true, false]) {
  for (const hasLocks of [true, false]) {
    const key = `${hasWebSocket ? "a WebSocket" : "HTTP"}, ${hasLocks ? "with" : "without"} Web Locks`;
    test(`seven tabs share one connection, also after its tab has closed: ${key}`, async (t) => {
      const [context, link] = [await profile(t, browser), await network(t, paris, { hasWebSocket })];
      if (!hasLocks) await context.addInitScript(() => delete Navigator.prototype.locks);
      const tabs = [];
      for (let count = 0; count < 7; count++) tabs.push(await tab(context, link, key));

      for (const leave of [(page) => page.close({ runBeforeUnload: true }), (page) => page.goto("about:blank")]) {
        await assertShared(tabs, key);
        await eventually(() => link.webSockets, hasWebSocket ? 1 : 0);
        await leave(tabs.shift());
      }
      await assertShared(tabs, key);
    });
  }

  test(`each tab has its own rights and presence: ${hasWebSocket ? "a WebSocket" : "HTTP"}`, async (t) => {
    const [context, link] = [await profile(t, browser), await network(t, paris, { hasWebSocket })];
    const key = `rights ${hasWebSocket}`;
    const tabs = [await tab(context, link, key), await tab(context, link, key)];
    const stranger = await tab(context, link, key, { user: "ada", read: ["nothing"] });
    await eventually(() => stranger.evaluate(() => [window.likes.loaded, window.errors]), [false, ["NOPERM"]]);

    for (const [index, page] of tabs.entries()) {
      await page.evaluate(([key, index]) => (window.room = window.server.presence(key)).set(index), [key, index]);
    }
    const peers = () => window.room.value.map(({ value }) => value);
    await eventually(() => inAll(tabs, peers), [[1], [0]]);
    await tabs[1].goto("about:blank");
    await eventually(() => tabs[0].evaluate(peers), []);
  });
}

test("another tab takes over from one that is paused, and from one that has crashed", async (t) => {
  const [context, link] = [await profile(t, browser), await network(t, paris)];
  const first = await tab(context, link, "takeover");
  await like(first);
  const second = await tab(context, link, "takeover");
  await like(second);

  const debuggerSession = await context.newCDPSession(first);
  await debuggerSession.send("Debugger.enable");
  await debuggerSession.send("Debugger.pause");
  await like(second);
  await debuggerSession.send("Debugger.disable");
  await assertShared([first, second], "takeover");
  await eventually(() => link.webSockets, 1);

  const crashed = second.waitForEvent("crash");
  (await context.newCDPSession(second)).send("Page.crash").catch(() => {});
  await crashed;
  await assertShared([first], "takeover");
});

test("a keystroke takes at most 100 bytes", async (t) => {
  const link = await network(t, paris);
  const page = await tab(await profile(t, browser), link, "keystrokes");
  await page.evaluate(async () => void (window.note = await window.server.open("a note with a long key", window.Note)));
  const type = async (count) => {
    for (let typed = 0; typed < count; typed++) {
      window.note.body.insert(window.note.body.value.length, "x");
      await window.server.sync();
    }
  };
  await page.evaluate(type, 200);

  const before = link.bytes;
  await page.evaluate(type, 100);
  const bytes = (link.bytes - before) / 100;
  t.diagnostic(`${bytes} bytes`);
  assert.ok(bytes <= 100, `${bytes} bytes`);
});

test("a thousand texts load in a few round trips, within the limit of the rate", async (t) => {
  const delta = Buffer.from(new Text().insert(0, "title")).toString("base64");
  const commands = Array.from({ length: 999 }, (_, at) => ["QUIPU.STATE", "JOIN", `title:${at}`, { base64: delta }]);
  const headers = { authorization: `Bearer ${PASSWORD}` };
  await fetch(`${paris.url}/v1/commands`, { method: "POST", headers, body: JSON.stringify(commands) });

  const link = await network(t, paris);
  const page = await tab(await profile(t, browser), link, "thousand", { user: "reader", read: ["*"] });
  const titles = await page.evaluate(async () => {
    const open = (_, at) => window.server.open(`title:${at}`, window.QuipuText);
    const texts = await Promise.all(Array.from({ length: 999 }, open));
    await window.server.sync();
    return [...new Set(texts.map(({ value }) => value))];
  });
  assert.deepEqual([titles, await page.evaluate(() => window.errors)], [["title"], []]);
  assert.ok(link.posts.length < 1100, `${link.posts.length} requests`);
});

test("a storage that the browser has cleared is written again at once", async (t) => {
  const [context, link] = [await profile(t, browser), await network(t, paris)];
  const page = await tab(context, link, "cleared");
  await like(page);
  link.cut();
  await page.evaluate(async () => {
    window.likes.add();
    (await window.server.open("cleared note", window.QuipuText)).insert(0, "typed before");
  });

  const session = await context.newCDPSession(page);
  await session.send("Storage.clearDataForOrigin", { origin, storageTypes: "indexeddb" });
  await eventually(() => page.evaluate(() => window.errors.includes("STORAGE")));
  await eventually(async () => new Set((await page.evaluate(storedGroups)).flat()).size, 4);
  assert.deepEqual(await page.evaluate(() => window.errors), ["STORAGE"]);
  await page.close();

  link.isDown = false;
  await (await tab(context, link, "other")).evaluate(() => window.server.sync());
  assert.equal(await redis(paris, "GET", "cleared"), "2");
  assert.equal(await redis(paris, "QUIPU.STATE", "GET", "cleared note"), '"typed before"');
});

test("erase leaves nothing in IndexedDB", async (t) => {
  const context = await profile(t, browser);
  const tabs = [await tab(context, paris, "erased"), await tab(context, paris, "erased")];
  await assertShared(tabs, "erased");
  await tabs[1].evaluate(() => window.server.erase());
  await eventually(() => tabs[0].evaluate(() => [window.errors, window.server.online]), [["CLOSED"], false]);

  assert.deepEqual(await tabs[0].evaluate(storedGroups), [[]]);
});

/** Runs in the page. Returns the group of each record, for each database. */
async function storedGroups() {
  const result = (request) =>
    new Promise((resolve, reject) => {
      request.onsuccess = () => resolve(request.result);
      request.onerror = () => reject(request.error);
    });
  const groupsOf = async ({ name }) => {
    const database = await result(indexedDB.open(name));
    const keys = await result(database.transaction("records").objectStore("records").getAllKeys());
    database.close();
    return keys.map(([group]) => group);
  };

  // Chromium sometimes never answers this request while it clears the storage. The client does not make it.
  let databases;
  while (!databases) {
    databases = await Promise.race([indexedDB.databases(), new Promise((resolve) => setTimeout(resolve, 2000))]);
  }
  return Promise.all(databases.map(groupsOf));
}
