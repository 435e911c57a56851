// Large sets and hashes in Node, against a real site. QUIPU_MEMBERS sets their size.
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { PASSWORD, Site } from "../../../examples/launcher/site.js";
import { device, eventually, network, newStorage, redis, tokenFor } from "./support.js";

const SIZE = Number(process.env.QUIPU_MEMBERS ?? 3000);

/** More entries than the server lists. */
const UNLISTED = 25_000;

const [paris] = await Site.startCluster(["paris"]);
after(() => paris.kill());
await redis(paris, "CONFIG", "SET", "http-max-key-size", "200mb");

const post = (path, body) =>
  fetch(paris.url + path, { method: "POST", headers: { authorization: `Bearer ${PASSWORD}` }, body: JSON.stringify(body) });

/** Adds members to a set, or fields with the value 1 to a hash. */
async function add(type, key, ...members) {
  const command = type === "set" ? ["SADD", key, ...members] : ["HSET", key, ...members.flatMap((member) => [member, "1"])];
  assert.deepEqual(await (await post("/v1/commands", command)).json(), { result: members.length });
}

async function fill(type, key, size = 3000) {
  for (let first = 0; first < size; first += 10_000) {
    await add(type, key, ...Array.from({ length: Math.min(10_000, size - first) }, (_, index) => `user${first + index}`));
  }
}

const has = (collection, member) => collection.has?.(member) ?? collection.get(member) !== undefined;

/** Returns the list of the sizes and memberships that a page shows from now on, without repetitions. */
function record(collection, member) {
  const read = () => `${collection.size} ${has(collection, member)}`;
  const shown = [read()];
  collection.subscribe(() => read() === shown.at(-1) || shown.push(read()));
  return shown;
}

for (const type of ["set", "hash"]) {
  describe(`a large ${type}`, () => {
    test("one like for each user is exact, and a change costs a reader about 100 bytes", async (t) => {
      const key = `likers:${type}`;
      await fill(type, key, SIZE);
      const link = await network(t, paris);
      const clients = [device(t, link), device(t, paris)];
      const [phone, laptop] = await Promise.all(clients.map((client) => client[type](key, { members: ["ada"] })));
      const sync = () => Promise.all(clients.map((client) => client.sync()));
      await sync();
      assert.ok(link.bytes < 3000, `${link.bytes} bytes to open`);

      const shown = record(phone, "ada");
      for (const likers of [phone, laptop, phone]) likers.add("ada");
      await sync();
      laptop.delete("ada");
      await eventually(() => shown, [`${SIZE} false`, `${SIZE + 1} true`, `${SIZE} false`]);

      const before = link.bytes;
      for (let count = 1; count <= 10; count++) {
        await add(type, key, `visitor${count}`);
        await eventually(() => phone.size, SIZE + count);
      }
      const bytes = (link.bytes - before) / 10;
      t.diagnostic(`${bytes} bytes for a change among ${SIZE} members`);
      assert.ok(bytes <= 100, `${bytes} bytes`);
    });

    test("all 1,500 entries are listed", async (t) => {
      await fill(type, `whole:${type}`, 1500);
      const client = device(t, paris);
      const all = await client[type](`whole:${type}`);
      await client.sync();

      const missing = Array.from({ length: 1500 }, (_, index) => `user${index}`).filter((member) => !has(all, member));
      assert.deepEqual([missing, Object.keys(all.value).length, all.truncated, client.errors], [[], 1500, false, []]);
    });

    test("a list that the server cuts short is an error", async (t) => {
      await fill(type, `cut:${type}`, UNLISTED);
      const client = device(t, paris);
      const some = await client[type](`cut:${type}`);
      await assert.rejects(client.sync(), { code: "TOOMANYMEMBERS" });
      assert.deepEqual([some.truncated, some.size, some.error?.code], [true, UNLISTED, "TOOMANYMEMBERS"]);
    });

    for (const [size, options] of [[1000], [3000, { members: [] }]]) {
      test(`a saved like among ${size} stays, also offline after a reload, until the server removes it`, async (t) => {
        const [link, storage, key] = [await network(t, paris), newStorage(), `stays:${type}:${size}`];
        await fill(type, key, size);
        const client = device(t, link, { storage });
        const likers = await client[type](key, options);
        await client.sync();

        likers.add("ada");
        const shown = record(likers, "ada");
        await client.sync();
        await add(type, key, "ken");
        await eventually(() => shown, [`${size + 1} true`, `${size + 2} true`]);
        await client.close();

        link.cut();
        const later = record(await device(t, link, { storage })[type](key, options), "ada");
        await redis(paris, type === "set" ? "SREM" : "HDEL", key, "ada");
        link.isDown = false;
        await eventually(() => later, [`${size + 2} true`, `${size + 1} false`]);
      });
    }

    test("a listed one follows changes, a deletion and another type without being sent again", async (t) => {
      const [link, key] = [await network(t, paris), `listed:${type}`];
      await fill(type, key, 900);
      const client = device(t, link);
      const all = await client[type](key);
      await client.sync();

      const before = link.bytes;
      all.delete("user7");
      await client.sync();
      await add(type, key, "__proto__");
      await eventually(() => [has(all, "__proto__"), has(all, "user7"), all.size, Object.keys(all.value).length], [true, false, 900, 900]);
      assert.ok(link.bytes - before < 2000, `${link.bytes - before} bytes`);

      await redis(paris, "SET", key, "text");
      await eventually(() => all.error?.code, "WRONGTYPE");
      await redis(paris, "DEL", key);
      await eventually(() => [all.error, all.size, Object.keys(all.value)], [undefined, 0, []]);
    });
  });
}

describe("followed members", () => {
  test("a question follows a member, up to a limit that is reported", async (t) => {
    await fill("set", "asked");
    const client = device(t, paris);
    const likers = await client.set("asked", { members: [] });
    await client.sync();
    assert.equal(likers.has("user2999"), undefined);
    await client.sync();
    assert.deepEqual([likers.has("user2999"), likers.value, client.errors], [true, ["user2999"], []]);

    for (let index = 0; index < 1100; index++) likers.has(`user${index}`);
    likers.add("ada");
    await client.sync();
    assert.deepEqual([likers.has("ada"), likers.size, client.errors.map(({ code }) => code)], [true, 3001, ["TOOMANYMEMBERS"]]);
  });

  test("a second holder adds the list", async (t) => {
    await add("set", "holders", "ada", "ken");
    const client = device(t, paris);
    const likers = await client.set("holders", { members: ["ada"] });
    await eventually(() => [likers.value, likers.truncated], [["ada"], true]);
    await client.set("holders");
    await eventually(() => [likers.value, likers.truncated], [["ada", "ken"], false]);
  });

  test("they need the right to read the key", async (t) => {
    await fill("set", "private");
    const grant = { read: ["nothing"] };
    const client = device(t, paris, { token: () => tokenFor(grant) });
    const likers = await client.set("private", { members: ["user2999"] });
    await assert.rejects(client.sync(), { code: "NOPERM" });
    assert.equal(likers.size, 0);

    grant.read = ["private"];
    client.refreshToken();
    await eventually(() => [likers.size, likers.value], [3000, ["user2999"]]);
  });

  test("a server that may not count sends whole values, and a saved like still stays", async (t) => {
    await fill("set", "uncounted");
    assert.equal(await redis(paris, "ACL", "SETUSER", "default", "-scard"), "OK");
    t.after(() => redis(paris, "ACL", "SETUSER", "default", "+scard"));
    const client = device(t, paris);
    const likers = await client.set("uncounted");
    await assert.rejects(client.sync(), { code: "TOOMANYMEMBERS" });

    likers.add("ada");
    await eventually(() => client.unsavedKeys, []);
    await redis(paris, "SREM", "uncounted", "user0");
    await eventually(() => [likers.has("user0"), likers.has("user1"), likers.has("ada")], [undefined, true, true]);
  });

  test("the client and the server refuse too many", async (t) => {
    const client = device(t, paris);
    for (const members of [Array.from({ length: 1001 }, (_, index) => `${index}`), ["x".repeat(70_000)]]) {
      await assert.rejects(client.set("many", { members }), RangeError);
      assert.equal((await post("/v1/events", { key: "many", collections: { many: { members } } })).status, 400);
    }
    await assert.rejects(client.set("many", { members: "ada" }), /must be an array/);
    await assert.rejects(client.hash("many", { fields: [] }), /unknown option fields/);
  });
});
