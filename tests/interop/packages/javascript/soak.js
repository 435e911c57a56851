// A steady load for `cargo xtask test soak`, with BullMQ and two kinds of rate limiter at two sites.
// @ts-check
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { PORT1, PORT2, URL1, URL2, done, until } from "./sites.js";

const seconds = Number(process.argv[2]);
/** Rounds per second. Each has a job and two requests, at each site. */
const RATE = 50;
const PAYLOAD = "x".repeat(4000);

/** @type {Set<number>} */
const open = new Set();

/** @param {{ data: { number: number } }} job */
function work({ data: { number } }) {
  assert(open.delete(number), `job ${number} has run twice`);
  return Promise.resolve();
}

/** @param {unknown} error */
function fail(error) {
  console.error(error);
  process.exit(1);
}

const sites = [
  { port: PORT1, url: URL1 },
  { port: PORT2, url: URL2 },
].map(({ port, url }) => {
  const connection = { host: "127.0.0.1", port, maxRetriesPerRequest: null };
  const worker = new Worker("soak", work, { connection, concurrency: 4 });
  worker.on("error", fail).on("failed", (_, error) => fail(error));
  const redis = new Redis(url);
  const limiter = new RateLimiterRedis({ storeClient: redis, points: 1000, duration: 2 });
  // The stream of events must reach its final length early in the run.
  return { queue: new Queue("soak", { connection, streams: { events: { maxLen: 1000 } } }), redis, limiter };
});

const begin = performance.now();
let number = 0;
for (let round = 0; round < seconds * RATE; round++) {
  await sleep(Math.max(0, begin + (1000 * round) / RATE - performance.now()));
  // New users keep coming, so keys must expire.
  const user = `user:${Math.floor(round / 3)}`;
  const requests = sites.flatMap(({ queue, redis, limiter }) => {
    open.add(++number);
    const job = queue.add("job", { number, payload: PAYLOAD }, { removeOnComplete: 100 });
    return [job, limiter.consume(user), redis.multi().incr(user).pexpire(user, 2000).exec()];
  });
  await Promise.all(requests);
}
await until(() => open.size === 0);
const late = (performance.now() - begin) / 1000 - seconds;
assert(late < 5, `the load has ended ${late.toFixed(0)} s late`);
console.log(`${number} jobs have run once each`);
done();
