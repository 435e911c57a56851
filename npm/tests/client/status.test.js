// A client is never saved while the server refuses something, and its `error` says why. These tests need the built package.
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { Text } from "quipu-crdt";
import { Site } from "../../../examples/launcher/site.js";
import { device, eventually, newStorage, redis, tokenFor } from "./support.js";

const [paris] = await Site.startCluster(["paris"]);
after(() => paris.kill());

/** Waits until the listeners of all sources have seen this code, or a saved source if there is none. */
function show(sources, code) {
  const read = ({ saved, error }) => [saved, error?.code];
  const seen = sources.map(read);
  const stops = sources.map((source, index) => source.subscribe(() => (seen[index] = read(source))));
  return eventually(() => seen, sources.map(() => [!code, code])).finally(() => stops.forEach((stop) => stop()));
}

describe("status", { concurrency: true }, () => {
  for (const [type, open] of [["state", (client, key) => client.open(key, Text)], ["set", (client, key) => client.set(key)]]) {
    test(`a ${type} of another type is not saved, although nothing waits`, async (t) => {
      const [client, key] = [device(t, paris), `overwritten ${type}`];
      const handle = await open(client, key);
      await client.sync();

      await redis(paris, "SET", key, "hello");
      await show([client, handle], "WRONGTYPE");
      await redis(paris, "DEL", key);
      await show([client, handle], undefined);
    });
  }

  test("a deleted state is an error until it is restored", async (t) => {
    const client = device(t, paris);
    const text = await client.open("deleted", Text);
    text.insert(0, "a");
    await client.sync();

    await redis(paris, "DEL", "deleted");
    await show([client], "REMOVED");
    assert.equal(text.saved, true);
    text.restore();
    await show([client], undefined);
  });

  test("a dropped command rejects the next sync, and is an error until its key changes again", async (t) => {
    const client = device(t, paris);
    const profile = await client.hash("profile");
    profile.set("city", "Oslo");
    profile.add("city");
    await show([client, profile], "ERR");

    await assert.rejects(client.sync(), { code: "ERR" });
    await client.sync();
    await show([client, profile], "ERR");
    profile.set("city", "Rome");
    await show([client, profile], undefined);
  });

  test("a token that may only read is an error until a better one arrives", async (t) => {
    const grant = { read: ["*"] };
    const client = device(t, paris, { token: () => tokenFor(grant) });
    const likes = await client.counter("likes");
    likes.add();
    await show([client, likes], "NOPERM");

    grant.write = ["*"];
    client.refreshToken();
    await show([client, likes], undefined);
  });

  test("a rejected token is an error, and does not prevent a logout", async (t) => {
    const client = device(t, paris, { token: tokenFor({ user: "ada", read: ["*"] }).slice(0, -4) });
    await client.counter("likes");
    await show([client], "BADTOKEN");
    await client.erase();
  });
});

describe("a full key", { concurrency: true }, () => {
  /** Returns a client whose increment of the field `visits` waits for room. */
  async function refused(t, key, storage = newStorage()) {
    await redis(paris, "EVAL", "redis.call('HSET', KEYS[1], 'filler', string.rep('x', 1100000))", "1", key);
    const client = device(t, paris, { storage });
    const hash = await client.hash(key, { members: [] });
    hash.add("visits", 3);
    await assert.rejects(client.sync(), { code: "TOOLARGE", key });
    return { client, hash };
  }

  test("its command waits across page loads, holds up no other, and counts once", async (t) => {
    const storage = newStorage();
    const { client, hash } = await refused(t, "full", storage);
    (await client.counter("beside")).add();
    await eventually(async () => [await redis(paris, "GET", "beside"), hash.get("visits"), client.unsavedKeys], ["1", "3", ["full"]]);
    await assert.rejects(client.sync(), { code: "TOOLARGE" });
    await show([client, hash], "TOOLARGE");
    assert.deepEqual(client.errors.map(({ code, command }) => [code, command]), [["TOOLARGE", undefined]]);
    await client.close();

    await redis(paris, "HDEL", "full", "filler");
    const tabs = [device(t, paris, { storage }), device(t, paris, { storage })];
    await Promise.all(tabs.map((tab) => tab.sync()));
    assert.equal(await redis(paris, "HGET", "full", "visits"), "3");
  });

  for (const [name, end] of [["a removal", (_, hash) => hash.delete("visits")], ["a discard", (client, { key }) => client.discard(key)]]) {
    test(`${name} ends the wait`, async (t) => {
      const { client, hash } = await refused(t, name);
      await end(client, hash);
      await show([client, hash], undefined);

      await redis(paris, "HDEL", name, "filler");
      await client.sync();
      assert.equal(await redis(paris, "EXISTS", name), "0");
    });
  }
});
