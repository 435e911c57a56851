// redis: hashes, transactions, functions, messages, a cache in the client
// Needs: the home
// @ts-check
import assert from "node:assert/strict";
import { createClient } from "redis";
import { raceCache, raceLock } from "./races.js";
import { URL1, URL2, done, until } from "./sites.js";

const one = await createClient({ url: URL1 }).connect();
const other = await createClient({ url: URL2 }).connect();
await one.hSet("user-session:123", { name: "John", age: 29 });
await until(async () => (await other.hGetAll("user-session:123")).age === "29");
assert.deepEqual(await one.multi().set("key", "value").get("key").exec(), ["OK", "value"]);
await one.sAdd("set", ["a", "b"]);
const members = [];
for await (const found of one.sScanIterator("set")) members.push(...found);
assert.deepEqual(members.sort(), ["a", "b"]);

const code = `#!lua name=library
redis.register_function{function_name='add', callback=function(keys, args) return redis.call('GET', keys[1]) + args[1] end, flags={'no-writes'}}`;
await one.functionLoad(code, { REPLACE: true });
await one.set("number", 5);
await until(async () => (await other.get("number")) === "5");
assert.equal(await other.fCallRo("add", { keys: ["number"], arguments: ["2"] }), 7);

const subscriber = await other.duplicate().connect();
const message = new Promise((resolve) => void subscriber.subscribe("news", resolve));
await until(() => one.publish("news", "hello"));
assert.equal(await message, "hello");

const cached = await createClient({ url: URL2, RESP: 3, clientSideCache: { ttl: 0, maxEntries: 0 } }).connect();
assert.equal(await cached.get("key"), "value");
await one.set("key", "new");
await until(async () => (await cached.get("key")) === "new");
const caches = [one, other];
await raceCache(
  (site, value) => caches[site].set("raced", value),
  (site) => caches[site].get("raced"),
);
await raceLock(
  (site) => caches[site].set("lock", site, { condition: "NX" }),
  (site) => caches[site].del("lock"),
);
done();
