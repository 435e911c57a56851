// redlock: locks with one address
// Needs: the home
// @ts-check
import { Redis } from "ioredis";
// @ts-expect-error The package hides its types.
import Redlock from "redlock";
import { raceLock } from "./races.js";
import { URL1, URL2, done } from "./sites.js";

const [one, other] = [URL1, URL2].map((url) => new Redlock([new Redis(url)], { retryCount: 0 }));
const lock = await other.acquire(["a"], 5000);
await (await lock.extend(5000)).release();
/** @type {{ release: () => Promise<unknown> }[]} */
const locks = [];
await raceLock(
  async (site) => (locks[site] = await [one, other][site].acquire(["b"], 30_000).catch(() => undefined)),
  (site) => locks[site].release(),
);
done();
