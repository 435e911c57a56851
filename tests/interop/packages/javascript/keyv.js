// keyv, @keyv/redis: cache
// @ts-check
import assert from "node:assert/strict";
import KeyvRedis from "@keyv/redis";
import Keyv from "keyv";
import { raceCache } from "./races.js";
import { URL1, URL2, done, until } from "./sites.js";

const [one, other] = [URL1, URL2].map((url) => new Keyv(new KeyvRedis(url), { namespace: "users" }));
await one.set("foo", { a: 1 }, 10_000);
await until(async () => (await other.get("foo"))?.a === 1);
assert(await one.delete("foo"));
await one.set("bar", 1);
await one.clear();
await until(async () => (await other.get("bar")) === undefined);
const caches = [one, other];
await raceCache(
  (site, value) => caches[site].set("raced", value),
  (site) => caches[site].get("raced"),
);
done();
