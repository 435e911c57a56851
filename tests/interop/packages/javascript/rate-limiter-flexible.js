// rate-limiter-flexible: limits, penalties
// Needs: the home
// @ts-check
import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { LIMIT, raceLimit, settle } from "./races.js";
import { URL1, URL2, done } from "./sites.js";

const limiters = [URL1, URL2].map(
  (url) => new RateLimiterRedis({ storeClient: new Redis(url), points: LIMIT, duration: 60 }),
);
await raceLimit((site) =>
  limiters[site].consume("me").then(
    () => true,
    (reason) => {
      if (reason instanceof Error) throw reason;
      return false;
    },
  ),
);
await limiters[1].penalty("you", 2);
// `get` reads locally, and an elected leader can apply a decision later than the site that asked for it.
await settle();
assert.equal((await limiters[0].get("you"))?.consumedPoints, 2);
assert(await limiters[0].delete("you"));
done();
