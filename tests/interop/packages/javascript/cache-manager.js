// cache-manager, with @keyv/redis: cached functions
// @ts-check
import assert from "node:assert/strict";
import KeyvRedis from "@keyv/redis";
import { createCache } from "cache-manager";
import Keyv from "keyv";
import { raceCache } from "./races.js";
import { URL1, URL2, done, until } from "./sites.js";

const [one, other] = [URL1, URL2].map((url) => createCache({ stores: [new Keyv(new KeyvRedis(url))] }));
let calls = 0;
const slow = () => ++calls;
assert.equal(await one.wrap("key", slow, 10_000), 1);
await until(async () => (await other.get("key")) === 1);
assert.equal(await other.wrap("key", slow, 10_000), 1);
await one.mset([{ key: "a", value: 1 }, { key: "b", value: 2 }]);
assert.deepEqual(await one.mget(["a", "b"]), [1, 2]);
await one.clear();
const caches = [one, other];
await raceCache(
  (site, value) => caches[site].set("raced", value),
  (site) => caches[site].get("raced"),
);
done();
