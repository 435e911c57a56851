// What `saved` covers, and whose a storage is. These tests need the built package.
import assert from "node:assert/strict";
import { existsSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { GSet, Text } from "quipu-crdt";
import { PASSWORD, Site } from "../../../examples/launcher/site.js";
import { device, eventually, network, newStorage, redis, tokenFor } from "./support.js";

const [paris] = await Site.startCluster(["paris"]);
after(() => paris.kill());

const stored = async (key) => JSON.parse((await redis(paris, "QUIPU.STATE", "GET", key)) || "null");
const codes = (client) => client.errors.map((error) => error.code);
const as = (user) => tokenFor({ user, write: ["*"] });

/** Returns the paths of all files in a storage. */
const files = (storage) =>
  readdirSync(storage, { recursive: true })
    .map((name) => join(storage, name))
    .filter((path) => statSync(path).isFile());

/** Lets a page load without a network change a storage. */
async function offline(t, options, change) {
  const link = await network(t, paris);
  link.cut();
  const client = device(t, link, options);
  await change(client);
  await client.close();
}

describe("unopened states", { concurrency: true }, () => {
  test("their changes count as unsaved, and are sent", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    await offline(t, { storage }, async (client) => {
      const text = await client.open("train", Text);
      for (let count = 0; count < 700; count++) text.insert(count, "x".repeat(100));
      text.delete(0, 69_990);
      (await client.counter("train likes")).add();
    });

    link.cut();
    const client = device(t, link, { storage });
    assert.equal(client.saved, false);
    await eventually(() => client.unsavedKeys, ["train", "train likes"]);

    link.isDown = false;
    await eventually(() => client.saved);
    assert.deepEqual([await stored("train"), client.unsavedKeys, client.errors], ["x".repeat(10), [], []]);
    await client.close();
    await offline(t, { storage }, async (later) => assert.equal((await later.open("train", Text)).saved, true));
  });

  test("a tab sends those of a tab that has closed", async (t) => {
    const storage = newStorage();
    const staying = device(t, paris, { storage });
    await staying.sync();
    await offline(t, { storage }, async (client) => (await client.open("other tab", Text)).insert(0, "hello"));

    await eventually(() => stored("other tab"), "hello");
    await eventually(() => staying.saved);
  });

  test("a page with fewer parts sends the changes of the others", async (t) => {
    const storage = newStorage();
    await offline(t, { storage }, async (client) => {
      (await client.open("parts", { title: Text, body: Text })).body.insert(0, "body");
    });

    const client = device(t, paris, { storage });
    await client.open("parts", { title: Text });
    await client.sync();
    assert.deepEqual(await stored("parts"), { body: "body" });
  });

  test("a deleted one does not return, even if the reply to its first upload was lost", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    await offline(t, { storage }, async (client) => (await client.open("gone", GSet)).add("milk"));
    link.lose = (_, body) => (JSON.parse(body).create ? undefined : "reply");
    const first = device(t, link, { storage });
    await eventually(() => stored("gone"), ["milk"]);
    link.cut();
    await first.close();
    await redis(paris, "DEL", "gone");

    const client = device(t, paris, { storage });
    await assert.rejects(client.sync(), { code: "REMOVED", key: "gone" });
    assert.deepEqual([await stored("gone"), client.unsavedKeys, codes(client)], [null, ["gone"], ["REMOVED"]]);

    await (await client.open("gone", GSet)).discard();
    await client.sync();
  });

  test("a refused one keeps waiting after its release, and a better token sends it", async (t) => {
    const grant = { read: ["*"] };
    const client = device(t, paris, { token: () => tokenFor(grant) });
    const text = await client.open("refused", Text);
    text.insert(0, "mine");
    await assert.rejects(client.sync(), { code: "NOPERM" });
    text.release();
    assert.deepEqual([client.saved, client.unsavedKeys], [false, ["refused"]]);

    grant.write = ["*"];
    client.refreshToken();
    await client.sync();
    assert.equal(await stored("refused"), "mine");
  });

  test("one whose key the storage lacks is unsaved until it is opened", async (t) => {
    const storage = newStorage();
    await offline(t, { storage }, async (client) => (await client.open("unnamed", Text)).insert(0, "old"));
    for (const path of files(storage)) if (path.endsWith(".group")) rmSync(path);

    const client = device(t, paris, { storage });
    await assert.rejects(client.sync(300), { code: "TIMEOUT", message: /only when they are opened/ });
    await client.open("unnamed", Text);
    await client.sync();
    assert.equal(await stored("unnamed"), "old");
  });
});

describe("users", { concurrency: true }, () => {
  test("a second user neither reads nor sends the changes of the first", async (t) => {
    const storage = newStorage();
    await offline(t, { storage, token: as("ada") }, async (client) => {
      (await client.open("diary", Text)).insert(0, "secret");
      (await client.counter("ada's likes")).add();
      await assert.rejects(client.sync(100), { code: "TIMEOUT" });
    });

    for (const token of [as("bob"), as(undefined)]) {
      const other = device(t, paris, { storage, token: async () => token });
      assert.equal((await other.open("diary", Text)).value, "");
      await other.sync();
      assert.equal(await redis(paris, "EXISTS", "diary", "ada's likes"), "0");
    }

    await device(t, paris, { storage, token: as("ada") }).sync();
    assert.deepEqual([await stored("diary"), await redis(paris, "GET", "ada's likes")], ["secret", "1"]);
  });

  test("without a token, a page has the storage of the named user", async (t) => {
    const storage = newStorage();
    const token = () => Promise.reject(new Error("offline"));
    for (const user of ["ada", "bob"]) {
      await offline(t, { storage, token, user }, async (client) => (await client.open("name", Text)).insert(0, user));
    }

    for (const [user, expected] of [["ada", "ada"], ["cem", ""]]) {
      await offline(t, { storage, token, user }, async (client) => {
        assert.equal((await client.open("name", Text)).value, expected);
      });
    }
  });

  for (const [name, early, code] of [
    ["is slow", (token) => sleep(2500, token)],
    ["fails", () => Promise.reject(new Error("offline")), "TOKEN"],
    ["is an error page", () => "Bad Gateway", "WRONGPASS"],
    ["is empty", () => "", "HTTP"],
  ]) {
    test(`no key opens while the token ${name}`, async (t) => {
      const [storage, key] = [newStorage(), `diary that ${name}`];
      await offline(t, { storage, token: as("ada") }, async (ada) => (await ada.open(key, Text)).insert(0, "Ada's"));

      let token = early;
      const client = device(t, paris, { storage, token: () => token(as("bob")) });
      let text;
      void client.open(key, Text).then((opened) => (text = opened));
      await assert.rejects(client.sync(2200), { code: "TIMEOUT" });
      if (code) await eventually(() => [codes(client)[0], text, client.saved], [code, undefined, false]);

      token = (valid) => valid;
      client.refreshToken();
      await eventually(() => text?.value, "");
      text.insert(0, "Bob's");
      await client.sync();
      assert.equal(await stored(key), "Bob's");
    });
  }

  test("a client without a user can close, and erases nothing", async (t) => {
    const storage = newStorage();
    await offline(t, { storage, token: as("ada") }, async (ada) => (await ada.counter("not erased")).add());

    const client = device(t, paris, { storage, token: () => Promise.reject(new Error("logged out")) });
    const opening = assert.rejects(client.counter("not erased"), { code: "CLOSED" });
    await assert.rejects(client.erase({ force: true }), { code: "TOKEN" });
    await client.close();
    await opening;

    await device(t, paris, { storage, token: as("ada") }).sync();
    assert.equal(await redis(paris, "GET", "not erased"), "1");
  });

  test("a password has a storage of its own", async (t) => {
    const storage = newStorage();
    await offline(t, { storage, token: PASSWORD }, async (admin) => (await admin.counter("admin's")).add());
    await offline(t, { storage, token: as("ada") }, async (ada) => {
      assert.equal((await ada.counter("admin's")).value, 0);
      (await ada.counter("not the admin's")).add();
    });

    await device(t, paris, { storage, token: async () => PASSWORD }).sync();
    assert.equal(await redis(paris, "MGET", "admin's", "not the admin's"), "1");
  });

  test("an unreadable list of users opens no storage", async (t) => {
    const storage = newStorage();
    await offline(t, { storage, token: as("ada") }, async (ada) => (await ada.open("unlisted", Text)).insert(0, "Ada's"));
    for (const path of files(storage)) if (path.endsWith("first")) writeFileSync(path, "damaged");

    const client = device(t, paris, { storage, token: as("bob") });
    assert.equal((await client.open("unlisted", Text)).value, "");
    await client.sync();
    assert.deepEqual([await stored("unlisted"), codes(client)], [null, ["STORAGE"]]);
  });

  test("changes wait while the token is another user's", async (t) => {
    let user = "ada";
    const client = device(t, paris, { token: () => tokenFor({ user, write: [`*:${user}`] }) });
    const profile = await client.hash("profile:ada");
    await client.sync();

    user = "bob";
    client.refreshToken();
    profile.set("city", "Oslo");
    await eventually(() => [codes(client), client.online], [["WRONGUSER"], false]);

    user = "ada";
    client.refreshToken();
    await client.sync();
    assert.deepEqual([await redis(paris, "HGET", "profile:ada", "city"), codes(client)], ["Oslo", ["WRONGUSER"]]);
  });

  test("an anonymous visitor keeps the storage after logging in", async (t) => {
    let token = tokenFor({ read: ["*"] });
    const client = device(t, paris, { token: () => token });
    const text = await client.open("draft", Text);
    text.insert(0, "hello");
    await assert.rejects(client.sync(), { code: "NOPERM" });

    token = as("ada");
    client.refreshToken();
    await eventually(() => stored("draft"), "hello");
  });

  test("erase refuses to lose changes, closes the other tabs, and leaves other users alone", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    const [client, tab] = [1, 2].map(() => device(t, link, { storage, user: "ada", token: as("ada") }));
    const text = await client.open("erased", Text);
    await tab.open("erased", Text);
    await offline(t, { storage, user: "bob" }, async (bob) => (await bob.open("bob's", Text)).insert(0, "kept"));

    link.cut();
    text.insert(0, "confidential");
    await assert.rejects(client.erase(), { code: "UNSAVED", message: /erased/ });
    link.isDown = false;
    await client.sync();
    await client.erase();

    await assert.rejects(tab.counter("likes"), { code: "CLOSED" });
    assert.deepEqual([codes(tab), tab.closed, tab.saved], [["CLOSED"], true, false]);
    assert.doesNotMatch(files(storage).map((path) => readFileSync(path, "latin1")).join(), /confidential|erased|ada/);

    await device(t, paris, { storage, token: as("bob") }).sync();
    assert.equal(await stored("bob's"), "kept");
  });

  test("a client that changes nothing creates no directory", async (t) => {
    const storage = join(newStorage(), "unused");
    await offline(t, { storage }, (client) => client.open("nothing", Text));
    assert.equal(existsSync(storage), false);
  });
});
