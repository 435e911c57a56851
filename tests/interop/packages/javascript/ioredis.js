// ioredis: strings, transactions, pipelines, scripts, messages
// Needs: the home
// @ts-check
import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { check, measure, raceCache, together } from "./races.js";
import { URL1, URL2, done, until } from "./sites.js";

const INCREMENT = "return redis.call('INCR', KEYS[1])";

const [one, other] = [new Redis(URL1), new Redis(URL2)];
await one.set("mykey", "value", "EX", 10);
await until(async () => (await other.get("mykey")) === "value");

assert.deepEqual(await one.multi().set("foo", "bar").get("foo").exec(), [
  [null, "OK"],
  [null, "bar"],
]);
assert.deepEqual(await one.pipeline().sadd("set", 1, 3, 5).scard("set").exec(), [
  [null, 3],
  [null, 3],
]);
one.defineCommand("myecho", { numberOfKeys: 2, lua: "return {KEYS[1],KEYS[2],ARGV[1],ARGV[2]}" });
// @ts-expect-error The command is defined at run time.
assert.deepEqual(await one.myecho("k1", "k2", "a1", "a2"), ["k1", "k2", "a1", "a2"]);

const subscriber = new Redis(URL2);
await subscriber.subscribe("news");
const message = new Promise((resolve) => subscriber.on("message", (_, text) => resolve(text)));
await until(() => one.publish("news", "hello"));
assert.equal(await message, "hello");
const caches = [one, other];
await raceCache(
  (site, value) => caches[site].set("raced", value),
  (site) => caches[site].get("raced"),
);
// Each of 50 pipelined scripts at each site returns a different number.
/** @type {(site: number) => Promise<unknown[]>} */
const count = (site) => Promise.all(Array.from({ length: 50 }, () => caches[site].eval(INCREMENT, 1, "number")));
check(new Set((await together(count)).flat()).size, 100, "different numbers");
await measure("50 pipelined scripts", count);
done();
