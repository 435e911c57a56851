// unstorage: storage of Nitro and Nuxt
// @ts-check
import assert from "node:assert/strict";
import { createStorage } from "unstorage";
import redisDriver from "unstorage/drivers/redis";
import { raceCache } from "./races.js";
import { URL1, URL2, done, until } from "./sites.js";

const [one, other] = [URL1, URL2].map((url) => createStorage({ driver: redisDriver({ base: "app", url }) }));
await one.setItem("foo:bar", { baz: 1 });
await until(async () => /** @type {{ baz?: number } | null} */ (await other.getItem("foo:bar"))?.baz === 1);
assert.deepEqual(await one.getKeys(), ["foo:bar"]);
await one.clear();
await until(async () => !(await other.hasItem("foo:bar")));
const caches = [one, other];
await raceCache(
  (site, value) => caches[site].setItem("raced", value),
  (site) => caches[site].getItem("raced"),
);
done();
