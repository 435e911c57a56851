// The cost of the connection, lasting failures, and restored servers. These tests need the built package.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Cart, Text } from "quipu-crdt";
import { Site } from "../../../examples/launcher/site.js";
import { device, eventually, network, newStorage, redis, tokenFor } from "./support.js";

const [paris] = await Site.startCluster(["paris"]);
after(() => paris.kill());

const codes = (client) => client.errors.map((error) => error.code);
const stored = async (site, key) => JSON.parse((await redis(site, "QUIPU.STATE", "GET", key)) || "null");

/** Starts sites for one test. */
async function cluster(t, names, settings) {
  const sites = await Site.startCluster(names, [], settings);
  t.after(() => Promise.all(sites.map((site) => site.kill())));
  return sites;
}

/** Opens texts that have deletions, which a version does not cover. */
async function openTexts(client, prefix, count) {
  const texts = await Promise.all(Array.from({ length: count }, (_, at) => client.open(`${prefix}:${at}`, Text)));
  for (const text of texts.filter((_, at) => at % 10 > 0)) text.insert(0, "title!"), text.delete(5, 6);
  await client.sync();
  return texts;
}

/** Waits until the events of all earlier changes have arrived, and their requests are answered. */
async function settle(client, counter) {
  for (let round = 0; round < 2; round++) {
    const value = Number(await redis(paris, "INCR", counter.key));
    await eventually(() => counter.value, value);
    await client.sync();
  }
}

describe("cost", { concurrency: true }, () => {
  test("a further key and a new token synchronize no other state", async (t) => {
    const link = await network(t, paris);
    let seconds = 600;
    const client = device(t, link, { token: () => tokenFor({ write: ["*"], seconds: seconds++ }) });
    const [, text] = await openTexts(client, "calm", 30);
    await settle(client, await client.counter("calm"));

    link.posts.length = 0;
    client.refreshToken();
    await settle(client, await client.counter("calm too"));
    assert.deepEqual(link.posts, []);

    (await device(t, paris).open(text.key, Text)).insert(0, "!");
    await eventually(() => text.value.includes("!"));
  });

  test("an expired token loses no change, and synchronizes nothing", async (t) => {
    const link = await network(t, paris);
    let renew;
    const tokens = [tokenFor({ write: ["*"], seconds: 5 })];
    const client = device(t, link, { token: () => tokens.pop() ?? new Promise((resolve) => (renew = resolve)) });
    const [writer, text] = [await device(t, paris).open("expiring", Text), await client.open("expiring", Text)];
    writer.insert(0, "a");
    await eventually(() => text.value, "a");

    await eventually(() => renew !== undefined);
    link.posts.length = 0;
    writer.insert(1, "b");
    await eventually(() => writer.saved);
    await sleep(100);
    assert.equal(text.value, "a");

    renew(tokenFor());
    await eventually(() => text.value, "ab");
    assert.deepEqual([link.posts, client.errors], [[], []]);
  });

  test("a reader uploads nothing", async (t) => {
    await openTexts(device(t, paris), "read", 10);
    const link = await network(t, paris);
    const client = device(t, link);
    const uploads = [];
    link.lose = (url, body) => void ("delta" in JSON.parse(body) && uploads.push(url));
    await Promise.all(Array.from({ length: 10 }, (_, at) => client.open(`read:${at}`, Text)));
    await settle(client, await client.counter("read"));
    assert.deepEqual(uploads, []);
  });
});

describe("lasting failures", { concurrency: true }, () => {
  test("a site that is out of memory is reported, and left", async (t) => {
    const [home, full] = await cluster(t, ["home", "full"], ["--merge", "cart"]);
    const client = device(t, [full, home]);
    const cart = await client.open("cart", Cart);
    await client.sync();

    await redis(full, "CONFIG", "SET", "maxmemory", "1");
    cart.add("milk");
    await client.sync();
    assert.deepEqual([codes(client), client.site], [["OOM"], home.url]);
  });

  test("a home that is down is reported, and holds up no state that merges", async (t) => {
    const [home, other] = await cluster(t, ["home", "other"], ["--merge", "cart", "likes"]);
    const client = device(t, other);
    const [likes, cart] = [await client.counter("likes"), await client.open("cart", Cart)];
    await client.sync();

    await home.kill();
    likes.add();
    cart.add("milk");
    await eventually(() => [cart.saved, likes.saved, client.errors.length > 0], [true, false, true]);
    assert.match(client.errors[0].message, /cannot be reached/);

    await home.start();
    await client.sync();
    assert.equal(await redis(home, "GET", "likes"), "1");
  });

  test("changes of strong keys wait for the home, and the status says why", async (t) => {
    const [home, other] = await cluster(t, ["home", "other"]);
    const client = device(t, other);
    const [likes, cart] = [await client.counter("likes"), await client.open("cart", Cart)];
    await client.sync();

    await home.kill();
    likes.add();
    cart.add("milk");
    await eventually(() => [client, likes, cart].map(({ saved, error }) => [saved, error?.status]), Array(3).fill([false, 503]));

    await home.start();
    await eventually(() => [client, likes, cart].map(({ saved, error }) => [saved, error]), Array(3).fill([true, undefined]));
    assert.deepEqual([await redis(home, "GET", "likes"), (await stored(home, "cart")).lines[0].quantity], ["1", 1]);
  });

  test("a site that cannot read a key is reported, and left", async (t) => {
    // The script must run at the second site.
    const [home, busy] = await cluster(t, ["home", "busy"], ["--merge", "large", "first", "second"]);
    await redis(busy, "CONFIG", "SET", "busy-reply-threshold", "10");
    const client = device(t, [busy, home]);
    await client.counter("first");
    await client.sync();

    // A loop without a slow command would reach the limit of instructions too soon.
    await redis(busy, "SETRANGE", "large", "1000000", "x");
    const script = "#!lua flags=no-writes\nwhile true do redis.call('BITCOUNT', KEYS[1]) end";
    redis(busy, "EVAL", script, "1", "large").catch(() => {});
    await eventually(async () => (await redis(busy, "GET", "first")).startsWith("BUSY"));
    await client.counter("second");
    await client.sync();
    assert.deepEqual([codes(client), client.site], [["CLUSTERDOWN"], home.url]);
  });

  test("a proxy that holds the events back is reported, and left", async (t) => {
    const link = await network(t, paris, { hasWebSocket: false });
    link.holding = "events";
    const client = device(t, [link, paris]);
    await client.counter("buffered");
    await client.sync();
    assert.deepEqual([codes(client), client.site], [["TIMEOUT"], paris.url]);
  });

  test("a request that a proxy drops for its size is refused, and holds up no other key", async (t) => {
    const link = await network(t, paris, { hasWebSocket: false });
    link.lose = (_, body) => (body.length > 100_000 ? "request" : undefined);
    const client = device(t, link);
    const [note, cart] = [await client.open("large note", Text), await client.open("small cart", Cart)];
    note.insert(0, randomBytes(150_000).toString("base64"));
    await assert.rejects(client.sync(), { code: "HTTP", status: 413, key: "large note" });

    cart.add("milk");
    await eventually(() => [cart.saved, client.online], [true, true]);
  });

  test("a site that was down behind its proxy is no reason to keep the fallback", async (t) => {
    const link = await network(t, paris);
    link.status = 502;
    const client = device(t, link);
    await client.counter("gateway");
    // On a busy machine, the first response can take longer than the timeout.
    await eventually(() => client.sync(1000).then(() => false, (error) => /502/.test(error.message)));

    link.status = undefined;
    await client.sync();
    await eventually(() => link.webSockets, globalThis.WebSocket?.name === "Refused" ? 0 : 1);
    assert.deepEqual(client.errors, []);
  });

  test("a client leaves the fallback when its proxy starts to pass WebSockets, and no like counts twice", async (t) => {
    const link = await network(t, paris, { hasWebSocket: false });
    const client = device(t, link);
    const likes = await client.counter("upgrade");
    await client.sync();

    // The attempt's own socket carries no request, so the likes go on until some have used the next one.
    link.hasWebSocket = true;
    const sockets = globalThis.WebSocket?.name === "Refused" ? 0 : 1;
    let count = 0;
    let onSocket = 0;
    await eventually(async () => {
      likes.add();
      count++;
      await client.sync();
      onSocket = link.webSockets === sockets ? onSocket + 1 : 0;
      return onSocket >= 5;
    });
    assert.deepEqual([await redis(paris, "GET", "upgrade"), client.errors], [`${count}`, []]);
  });

  test("a site that is only unreachable is no error", async (t) => {
    const link = await network(t, paris);
    link.cut();
    const client = device(t, link);
    (await client.counter("unreachable")).add();
    await assert.rejects(client.sync(7000), { code: "TIMEOUT" });
    assert.deepEqual(client.errors, []);
  });
});

describe("a server that is restored from a backup", { concurrency: true }, () => {
  test("gets the recent likes again", async (t) => {
    const [site] = await cluster(t, ["restored"]);
    const client = device(t, site);
    const likes = await client.counter("likes");
    likes.add(1);
    await client.sync();
    const restore = backUp(site);
    likes.add(10);
    await client.sync();

    await restore();
    await eventually(() => redis(site, "GET", "likes"), "11");
    await client.sync();
    assert.deepEqual([likes.value, client.errors], [11, []]);
  });

  test("brings a removed state back, but another state under its key does not", async (t) => {
    const [site] = await cluster(t, ["restored"]);
    const client = device(t, site);
    const note = await client.open("note", Text);
    note.insert(0, "precious");
    await client.sync();
    const restore = backUp(site);

    await redis(site, "DEL", "note");
    await eventually(() => note.removed);
    const other = device(t, site);
    (await other.open("note", Text)).insert(0, "another");
    await other.sync();
    await other.close();
    await sleep(200);
    assert.deepEqual([note.removed, note.value], [true, "precious"]);

    await restore();
    await eventually(() => note.removed, false);
    note.insert(8, "!");
    await client.sync();
    assert.equal(await stored(site, "note"), "precious!");
  });
});

test("a client and its keys work through a proxy object", async (t) => {
  const client = new Proxy(device(t, paris), {});
  const opened = [client.counter("proxy:n"), client.set("proxy:s"), client.hash("proxy:h"), client.presence("proxy")];
  const [likes, tags, profile, room] = (await Promise.all(opened)).map((handle) => new Proxy(handle, {}));
  likes.add(2);
  tags.add("tea");
  profile.set("city", "Oslo");
  room.set("here");
  await client.sync();
  assert.deepEqual([likes.value, tags.has("tea"), profile.get("city"), client.saved], [2, true, "Oslo", true]);
});

test("a user cannot replace the presence of another", async (t) => {
  const as = (user) => tokenFor({ user, read: ["room"] });
  const [ada, bob] = ["ada", "bob"].map((user) => device(t, paris, { token: as(user) }).presence("room"));
  ada.set("line 1");
  await eventually(() => bob.value.length, 1);

  const body = JSON.stringify({ client: bob.value[0].id, number: Number.MAX_SAFE_INTEGER, value: null });
  const headers = { authorization: `Bearer ${as("cem")}` };
  assert.equal((await fetch(`${paris.url}/v1/presence/room`, { method: "POST", headers, body })).status, 204);
  ada.set("line 2");
  await eventually(() => bob.value.map(({ user, value }) => [user, value]), [["ada", "line 2"]]);
});

/** Copies the data of a site. Returns a function that restarts the site with that copy. */
function backUp(site) {
  const backup = `${newStorage()}/backup`;
  const data = site.process.spawnargs[site.process.spawnargs.indexOf("--data") + 1];
  const program = site.process.spawnfile;
  execFileSync(program, ["backup", backup, "--data", data]);

  return async () => {
    await site.kill();
    rmSync(data, { recursive: true });
    execFileSync(program, ["restore", backup, "--data", data, "--new-cluster"], { stdio: "pipe" });
    await site.start();
  };
}
