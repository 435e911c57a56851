// Counters, sets and hashes in Node, against real sites. These tests need no WebAssembly.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { connect } from "quipu-crdt/client";
import { literal, sign } from "quipu-crdt/token";
import { Site, TOKEN_SECRET } from "../../../examples/launcher/site.js";
import { DirectoryStorage } from "../../client/directory.js";
import { device, eventually, history, network, newStorage, redis, tokenFor } from "./support.js";

const [paris, tokyo] = await Site.startCluster(["paris", "tokyo"]);
after(() => Promise.all([paris.kill(), tokyo.kill()]));

const codes = (client) => client.errors.map((error) => error.code);

/** Makes the commands in a storage older. */
function age(storage, days) {
  const earlier = (time) => time && time - days * 86_400_000;
  const older = ([id, entry]) => [id, { ...entry, time: earlier(entry.time), sentAt: earlier(entry.sentAt) }];
  return new DirectoryStorage(storage).update("outbox", (records) => new Map([...records].map(older)));
}

describe("keys of the server", { concurrency: true }, () => {
  test("two sites and redis-cli share a counter, a set and a hash", async (t) => {
    const open = (client) =>
      Promise.all([client.counter("a/b ü?"), client.set("tags"), client.hash("profile")]);
    const ada = device(t, paris);
    const [[likes, tags, profile], theirs] = [await open(ada), await open(device(t, tokyo))];
    likes.add(3);
    likes.add(-1);
    for (const tag of ["tea", "gone", "mint"]) tags.add(tag);
    tags.delete("gone");
    profile.set("__proto__", "text");
    profile.set("gone", "");
    profile.add("visits", 2);
    profile.delete("gone");
    const expected = [2, ["mint", "tea"], JSON.parse('{"__proto__":"text","visits":"2"}')];
    assert.deepEqual([likes.value, tags.value, profile.value, likes.saved], [...expected, false]);
    assert.equal(profile.get("toString"), undefined);
    await ada.sync();
    assert.deepEqual([likes.saved, likes.loaded, ada.online], [true, true, true]);
    await eventually(() => theirs.map((handle) => handle.value), expected);
    assert.equal(await redis(tokyo, "INCR", "a/b ü?"), "3");
    await eventually(() => likes.value, 3);
  });

  test("an unchanged value stays the same object", async (t) => {
    const client = device(t, paris);
    const tags = await client.set("same");
    assert.equal(await client.set("same"), tags);
    tags.add("tea");
    const values = history(tags);
    await client.sync();
    tags.add("tea");
    await client.sync();
    await redis(paris, "SADD", "same", "zinc");
    await eventually(() => values, [["tea"], ["tea", "zinc"]]);
  });

  for (const holding of ["events", "replies"]) {
    test(`a like does not flicker if the ${holding} are late`, async (t) => {
      const link = await network(t, tokyo);
      const client = device(t, link);
      const likes = await client.counter(`late:${holding}`);
      await client.sync();
      const values = history(likes);
      link.holding = holding;
      likes.add();
      await eventually(() => redis(tokyo, "GET", likes.key), "1");
      await redis(tokyo, "INCRBY", likes.key, "10");
      await eventually(() => (holding === "events" ? likes.saved : likes.value > 10));
      link.release();
      await eventually(() => likes.saved && values.at(-1) > 10);
      assert.deepEqual(values, [0, 1, 11]);
    });
  }

  test("a like counts once if its reply is lost and the retry goes to another site", async (t) => {
    const link = await network(t, paris);
    link.lose = () => "reply";
    const client = device(t, [link, tokyo]);
    const likes = await client.counter("lost");
    const values = history(likes);
    likes.add();
    await client.sync();
    assert.deepEqual([link.posts.length, client.site, values], [1, tokyo.url, [0, 1]]);
    assert.equal(await redis(tokyo, "GET", "lost"), "1");
  });

  test("commands of closed clients are sent once and in order, without opening their keys", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    link.lose = () => "reply";
    for (const step of [1, 2, 3, 4]) {
      const client = device(t, link, { storage });
      const hash = await client.hash("left");
      hash.add("count");
      hash.set("last", `${step}`);
      assert.deepEqual(hash.value, { count: `${step}`, last: `${step}` });
      await eventually(() => link.posts.length >= step);
      await client.close();
    }
    await device(t, tokyo, { storage }).sync();
    assert.equal(await redis(tokyo, "HMGET", "left", "count", "last"), "4\n4");
  });

  test("an offline start shows the last value with the waiting commands", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    await redis(paris, "SET", "stored", "40");
    const first = device(t, link, { storage });
    const before = await first.counter("stored");
    before.add();
    await first.sync();
    link.cut();
    before.add();
    await assert.rejects(first.sync(50), { code: "TIMEOUT" });
    await first.close();
    assert.throws(() => before.add(), { code: "CLOSED" });

    const second = device(t, link, { storage });
    const likes = await second.counter("stored");
    assert.deepEqual([likes.value, likes.saved, likes.loaded, second.online], [42, false, false, false]);
    const values = history(likes);
    link.isDown = false;
    await second.sync();
    assert.deepEqual([values, await redis(paris, "GET", "stored")], [[42], "42"]);
  });

  test("a tab shows the commands of another, and sends them when that one closes", async (t) => {
    const [down, slow, storage] = [await network(t, paris), await network(t, paris), newStorage()];
    down.cut();
    slow.holding = "replies";
    const [closing, staying] = [device(t, down, { storage }), device(t, slow, { storage })];
    const likes = await staying.counter("tabs");
    await staying.sync();
    const values = history(likes);
    (await closing.counter("tabs")).add(5);
    await closing.close();
    await eventually(() => redis(paris, "GET", "tabs"), "5");
    await redis(paris, "INCR", "tabs");
    await eventually(() => likes.value > 5);
    slow.release();
    await staying.sync();
    assert.deepEqual(values, [0, 5, 6]);
  });

  test("a like of another tab does not show twice if its event overtakes that tab's message", async (t) => {
    const storage = newStorage();
    const [reader, writer] = [device(t, paris, { storage }), device(t, paris, { storage })];
    const [likes, theirs] = [await reader.counter("overtaken"), await writer.counter("overtaken")];
    await Promise.all([reader.sync(), writer.sync()]);
    const values = history(likes);
    const { postMessage } = BroadcastChannel.prototype;
    const held = [];
    const mock = t.mock.method(BroadcastChannel.prototype, "postMessage", function (message) {
      const send = () => postMessage.call(this, message);
      return this.name.endsWith(storage) ? held.push(send) : send();
    });
    theirs.add(1);
    await eventually(() => likes.value, 1);
    mock.mock.restore();
    held.forEach((send) => send());
    theirs.add(10);
    await eventually(() => likes.value > 10);
    await Promise.all([reader.sync(), writer.sync()]);
    assert.deepEqual(values, [0, 1, 11]);
  });

  test("a thousand keys load through a proxy, and one more is refused", async (t) => {
    const client = device(t, await network(t, paris), { storage: null });
    const open = () => client.counter(`many:${randomUUID()}:${randomUUID()}`);
    const [first] = await Promise.all(Array.from({ length: 1000 }, open));
    await assert.rejects(open(), { code: "TOOMANYKEYS" });
    await client.sync();
    first.release();
    await open();
  });

  test("a key is followed until each holder has released it", async (t) => {
    const client = device(t, paris);
    const [likes] = [await client.counter("held"), await client.counter("held")];
    likes.release();
    await redis(paris, "INCR", "held");
    await eventually(() => likes.value, 1);
    likes.release();
    assert.throws(() => likes.add(1), { code: "CLOSED" });
  });

  test("a refreshed token opens a key that was refused", async (t) => {
    const grant = { read: ["nothing"] };
    const client = device(t, paris, { token: () => tokenFor(grant) });
    const likes = await client.counter("granted");
    await assert.rejects(client.sync(), { code: "NOPERM" });
    grant.read = ["granted"];
    client.refreshToken();
    await eventually(() => [likes.loaded, likes.error], [true, undefined]);
  });

  test("a like stays through a killed home and a site that lags", async (t) => {
    const [home, other] = await Site.startCluster(["home", "other"], [], ["--merge", "likes"]);
    t.after(() => Promise.all([home.kill(), other.kill()]));
    await other.kill();
    const client = device(t, [home, other]);
    const likes = await client.counter("likes");
    const values = history(likes);
    likes.add();
    await client.sync();
    await home.kill();
    await other.start();
    assert.equal(await redis(other, "INCRBY", "likes", "10"), "10");
    await eventually(() => likes.value >= 10);
    likes.add();
    await home.start();
    await client.sync();
    await eventually(() => redis(home, "GET", "likes"), "12");
    assert.deepEqual([values, client.errors], [[0, 1, 11, 12], []]);
    await redis(other, "FLUSHALL");
    await eventually(() => likes.value, 0);
  });

  test("a refused command is reported and taken back, and the later ones are sent", async (t) => {
    const client = device(t, paris, { token: tokenFor({ read: ["theirs"], write: ["mine"] }) });
    const [theirs, mine] = [await client.counter("theirs"), await client.counter("mine")];
    theirs.add(7);
    mine.add();
    await assert.rejects(client.sync(), {
      code: "NOPERM",
      key: "theirs",
      command: ["INCRBY", "theirs", "7"],
    });
    await client.sync();
    assert.deepEqual([theirs.value, codes(client), await redis(paris, "GET", "mine")], [0, ["NOPERM"], "1"]);
  });

  test("an increment that was never sent waits for any time", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    link.cut();
    const client = device(t, link, { storage });
    (await client.counter("patient")).add(3);
    await assert.rejects(client.sync(500), { code: "TIMEOUT" });
    await client.close();
    await age(storage, 400);

    await device(t, paris, { storage }).sync();
    assert.equal(await redis(paris, "GET", "patient"), "3");
  });

  test("of the commands that were sent a month ago without a reply, only increments are not repeated", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    link.cut();
    const first = device(t, link, { storage });
    (await first.counter("doubtful")).add();
    (await first.set("doubtful tags")).add("tea");
    let isSent = false;
    link.lose = () => ((isSent = true), "request");
    link.isDown = false;
    await eventually(() => isSent);
    await first.close();
    await age(storage, 30);

    const client = device(t, paris, { storage });
    await assert.rejects(client.sync(), { code: "TOOOLD", key: "doubtful" });
    await client.sync();
    assert.deepEqual([await redis(paris, "GET", "doubtful"), await redis(paris, "SMEMBERS", "doubtful tags")], ["", "tea"]);
  });

  test("a refusal is reported although the reply that had it was lost", async (t) => {
    const link = await network(t, paris);
    const client = device(t, link, { token: tokenFor({ read: ["unheard"], write: ["mine"] }) });
    const theirs = await client.counter("unheard");
    const losses = ["reply"];
    link.lose = () => losses.pop();
    theirs.add(7);
    await assert.rejects(client.sync(), { code: "NOPERM", command: ["INCRBY", "unheard", "7"] });
    assert.deepEqual([theirs.value, codes(client), losses], [0, ["NOPERM"], []]);
  });

  test("a key that is forbidden or has another type has an error, and the others work", async (t) => {
    await redis(paris, "MSET", "wrong:word", "hello", "wrong:fine", "3");
    const client = device(t, paris, { token: tokenFor({ read: ["wrong:*"] }) });
    const keys = await Promise.all(["secret", "wrong:word", "wrong:fine"].map((key) => client.counter(key)));
    await eventually(() => keys.map((key) => key.error?.code ?? key.value), ["NOPERM", "WRONGTYPE", 3]);
    await assert.rejects(client.sync(), { code: "NOPERM" });
    await redis(paris, "SET", "wrong:word", "4");
    await eventually(() => [keys[1].error, keys[1].value], [undefined, 4]);
  });

  test("a large set is listed whole, and binary entries are left out", async (t) => {
    const script =
      "for i = 1, 3000 do redis.call('SADD', 'large', i) end redis.call('HSET', 'binary', 'a', 1, '\\255', 2, 'c', '\\254')";
    await redis(paris, "EVAL", script, "0");
    const client = device(t, paris);
    const [large, binary] = [await client.set("large"), await client.hash("binary")];
    await client.sync();
    assert.deepEqual([large.value.length, large.truncated, binary.truncated, binary.value], [3000, false, false, { a: "1" }]);
  });

  test("a command that the server may have forgotten is reported, not sent", async (t) => {
    const storage = newStorage();
    const entry = (number, days) => [
      `${number}`,
      {
        source: "s".repeat(24),
        number,
        command: ["INCRBY", "old", `${number}`],
        time: Date.now() - days * 86_400_000,
      },
    ];
    await new DirectoryStorage(storage).write("outbox", new Map([entry(1, 30), entry(2, 28)]));
    const client = device(t, paris, { storage });
    await eventually(() => redis(paris, "GET", "old"), "2");
    assert.deepEqual(
      client.errors.map(({ code, command }) => [code, command]),
      [["TOOOLD", ["INCRBY", "old", "1"]]],
    );
  });

  test("a full outbox refuses a command, and a long one is sent in batches", async (t) => {
    const client = device(t, paris, { maxOutboxBytes: 150 * '["INCRBY","full","1"]'.length });
    const likes = await client.counter("full");
    for (let count = 0; count < 150; count++) likes.add();
    assert.throws(() => likes.add(), { code: "OUTBOXFULL" });
    await client.sync();
    likes.add();
    await client.sync();
    assert.deepEqual([likes.value, await redis(paris, "GET", "full")], [151, "151"]);
  });

  test("a failed storage is reported once, and commands are still sent", async (t) => {
    const storage = join(newStorage(), "file");
    writeFileSync(storage, "");
    const client = device(t, paris, { storage });
    (await client.counter("unstored")).add();
    await client.sync();
    assert.deepEqual([codes(client), await redis(paris, "GET", "unstored")], [["STORAGE"], "1"]);
  });

  test("likes count once and never flicker on a network that loses a third of the requests", async (t) => {
    let seed = 1;
    const random = () => (seed = (seed * 48271) % 2147483647) % 6;
    const [links, storage] = [[await network(t, paris), await network(t, tokyo)], newStorage()];
    for (const link of links) link.lose = () => ["request", "reply"][random()];
    let total = 0;
    for (let load = 0; load < 5; load++) {
      const client = device(t, links, { storage });
      const likes = await client.counter("random");
      const shown = [];
      likes.subscribe((value) => value === total || shown.push([value, total]));
      for (let click = 0; click < 8; click++) {
        total++;
        likes.add();
        await new Promise((resolve) => setTimeout(resolve, 10 * random()));
      }
      if (load === 4) await client.sync();
      await client.close();
      assert.deepEqual(shown, []);
    }
    await eventually(() => redis(paris, "GET", "random"), "40");
  });

  test("invalid arguments are named", async (t) => {
    const client = device(t, paris);
    const [likes, tags] = [await client.counter("n"), await client.set("s")];
    assert.throws(() => likes.add(0.5), /TypeError: amount must be an integer/);
    assert.throws(() => likes.add("1"), /TypeError: amount must be an integer/);
    assert.throws(() => tags.add(42), /TypeError: member must be a string/);
    assert.throws(() => tags.add("\ud800"), /TypeError: member contains half/);
    await assert.rejects(client.hash("n"), /TypeError: n is already open with another type/);
    await assert.rejects(client.counter(".."), /TypeError: ".." cannot be a key/);
    await assert.rejects(client.open("cart"), /TypeError: schema must be a class/);
    assert.throws(() => connect("localhost:8080"), /TypeError: .* is not an HTTP address/);
    assert.throws(() => connect(paris.url, { password: "" }), /TypeError: unknown option password/);
  });
});

describe("tokens", { concurrency: true }, () => {
  test("an expired token is renewed", async (t) => {
    let issued = 0;
    const client = device(t, paris, {
      token: async () => tokenFor({ write: ["renewed"], seconds: ++issued === 1 ? 1 : 600 }),
    });
    const likes = await client.counter("renewed");
    await eventually(() => issued, 2);
    likes.add();
    await client.sync();
    await redis(paris, "INCR", "renewed");
    await eventually(() => likes.value, 2);
    assert.deepEqual([issued, client.errors], [2, []]);
  });

  for (const [code, invalid] of [
    ["BADTOKEN", () => sign("x".repeat(32), { user: "ada" })],
    ["TOKEN", () => Promise.reject(new Error("logged out"))],
  ]) {
    test(`commands wait after ${code} until there is a valid token`, async (t) => {
      let token = invalid;
      const client = device(t, paris, { user: "ada", token: () => token() });
      (await client.counter(code)).add();
      await eventually(() => codes(client), [code]);
      token = () => tokenFor({ user: "ada", write: ["*"] });
      await client.sync();
      assert.deepEqual([await redis(paris, "GET", code), codes(client)], ["1", [code]]);
    });
  }

  test("a rejected token is replaced with a backoff, however many keys wait", async (t) => {
    const times = [];
    const token = () => (times.push(Date.now()), sign("x".repeat(32), {}));
    const client = device(t, paris, { token });
    for (let index = 0; index < 50; index++) (await client.counter(`rejected:${index}`)).add();

    await eventually(() => times.length >= 4);
    assert.ok(times[3] - times[0] >= 2900, `four calls in ${times[3] - times[0]} ms`);
  });

  test("a user's name is no pattern", async (t) => {
    const client = device(t, paris, { token: tokenFor({ read: [`user:${literal("*")}`] }) });
    const [own, other] = [await client.counter("user:*"), await client.counter("user:ada")];
    await eventually(() => [own.loaded, other.error?.code], [true, "NOPERM"]);
    assert.throws(() => sign("short", {}), /at least 32 bytes/);
    assert.throws(() => sign(TOKEN_SECRET, { write: "cart:ada" }), /must be arrays/);
    assert.throws(() => sign(TOKEN_SECRET, { expires: 60 }), /unknown field expires/);
  });
});

test("presence reaches a newcomer at another site, survives a new stream, and ends with the connection", async (t) => {
  const link = await network(t, paris);
  const ada = device(t, link, { token: tokenFor({ user: "ada", read: ["*"] }) });
  const own = ada.presence("room");
  own.set({ cursor: 1 });
  await eventually(() => link.posts.length > 0);
  const room = device(t, tokyo).presence("room");
  const values = history(room);
  await eventually(() => room.value.length, 1);
  await ada.counter("another key");
  await ada.sync();
  own.set({ cursor: 2 });
  await eventually(() => room.value[0].value, { cursor: 2 });
  link.cut();
  await eventually(() => room.value, []);
  const shown = values.map((peers) => peers.map(({ user, value }) => `${user} ${value.cursor}`));
  assert.deepEqual([shown, own.value], [[[], ["ada 1"], ["ada 2"], []], []]);
  assert.throws(() => own.set("x".repeat(5000)), RangeError);
});
