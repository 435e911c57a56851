// @ts-check
// Races between clients at two sites, and the latency of an operation.
// Callbacks take the number of a site, which is 0 for the home. A script exits with the code 3 if it loses a race.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { Redis } from "ioredis";
import { URL1, URL2, until } from "./sites.js";

export const SITES = [0, 1];
/** The number of requests that a limiter must admit. */
export const LIMIT = 6;
/** The number of times that a race is repeated. */
export const ROUNDS = 3;
/** The number of jobs that each site enqueues. */
const JOBS = 8;

/**
 * Ends the script as the loser of a race unless the result is the expected one.
 * @param {unknown} result
 * @param {unknown} expected
 * @param {string} subject
 */
export function check(result, expected, subject) {
  if (isDeepStrictEqual(result, expected)) return;
  console.error(`${subject}: ${JSON.stringify(result)} instead of ${JSON.stringify(expected)}`);
  process.exit(3);
}

/**
 * Waits until a condition holds, or for 30 seconds. The caller checks the result.
 * @param {() => unknown} condition
 */
export async function eventually(condition) {
  const end = Date.now() + 30_000;
  while (!condition() && Date.now() < end) await sleep(5);
}

/**
 * Runs an action at both sites at the same moment.
 * @template T
 * @param {(site: number) => Promise<T>} action
 * @returns {Promise<T[]>}
 */
export function together(action) {
  return Promise.all(SITES.map((site) => action(site)));
}

const markers = [URL1, URL2].map((url) => new Redis(url, { lazyConnect: true }));

/** Waits until each site has the other's writes. Delivery is causal, so a marker arrives after them. */
export async function settle() {
  await together(async (site) => {
    const marker = randomUUID();
    await markers[site].set(marker, 1, "EX", 60);
    await until(() => markers[1 - site].exists(marker));
  });
}

/**
 * Prints how much longer an operation takes at the other site than at the home, by the fastest of five calls.
 * @param {string} name
 * @param {(site: number) => Promise<unknown>} operation
 */
export async function measure(name, operation) {
  const fastest = [Infinity, Infinity];
  for (const site of SITES) {
    for (let call = 0; call < 5; call++) {
      const start = performance.now();
      await operation(site);
      fastest[site] = Math.min(fastest[site], performance.now() - start);
    }
  }
  console.log(`added latency of ${name}: ${(fastest[1] - fastest[0]).toFixed(1)}`);
}

/**
 * Checks that concurrent writes converge, and that a later write at either site replaces them.
 * @param {(site: number, value: string) => Promise<unknown>} write
 * @param {(site: number) => Promise<unknown>} read
 */
export async function raceCache(write, read) {
  for (const site of SITES) {
    const values = [`first${site}`, `second${site}`];
    await together((writer) => write(writer, values[writer]));
    await settle();
    const seen = await together(read);
    const winner = values.find((value) => value === seen[0]) ?? values[0];
    check(seen, [winner, winner], "values after concurrent writes");
    await write(site, "later");
    check(await read(site), "later", "a site's own write");
    await settle();
    check(await read(1 - site), "later", "the other site's write");
  }
  await measure("write and read", (site) => write(site, "value").then(() => read(site)));
}

/**
 * Checks that one of two concurrent attempts gets a lock, and that either site gets it after a release.
 * @param {(site: number) => Promise<unknown>} acquire
 * @param {(site: number) => Promise<unknown>} release
 */
export async function raceLock(acquire, release) {
  for (let round = 0; round < ROUNDS; round++) {
    await settle();
    const attempts = await together(acquire);
    const holders = SITES.filter((site) => attempts[site]);
    check(holders.length, 1, "holders of the lock");
    await release(holders[0]);
  }
  await settle();
  await measure("lock and unlock", async (site) => {
    check(Boolean(await acquire(site)), true, "an attempt on a free lock");
    await release(site);
  });
}

/**
 * Checks that a limiter admits exactly its limit if both sites ask for all of it.
 * @param {(site: number) => Promise<boolean>} request
 */
export async function raceLimit(request) {
  // A client's first request is too slow for a race.
  const first = [await request(0), await request(1)];
  await settle();
  const replies = await together((site) => Promise.all(Array.from({ length: LIMIT }, () => request(site))));
  check([...first, ...replies.flat()].filter(Boolean).length, LIMIT, "admitted requests");
  await measure("request", request);
}

/**
 * Checks that the subscriber at each site receives the messages of both sites once, in their order.
 * @param {(site: number, message: string) => Promise<unknown>} publish
 * @param {string[][]} received
 */
export async function raceMessages(publish, received) {
  await settle();
  const sent = SITES.map((site) => Array.from({ length: 5 }, (_, number) => `${site}-${number}`));
  await together(async (site) => {
    for (const message of sent[site]) await publish(site, message);
  });
  await eventually(() => received.every((messages) => messages.length >= 10));
  await settle();
  for (const messages of received) {
    const bySite = SITES.map((site) => messages.filter((message) => message.startsWith(`${site}-`)));
    check(bySite, sent, "received messages");
  }
}

/** @type {{ name: string, site: number }[]} */
const runs = [];
let isGateOpen = false;

/**
 * The job of `raceJobs`. It blocks until the gate opens, so that both workers then compete for a backlog.
 * @param {string} name
 * @param {number} site
 */
export async function job(name, site) {
  runs.push({ name, site });
  await eventually(() => isGateOpen);
  return name;
}

/**
 * Checks that each job runs once, with a producer and a worker at each site.
 * @param {(site: number, name: string) => Promise<unknown>} enqueue
 */
export async function raceJobs(enqueue) {
  const names = SITES.map((site) => Array.from({ length: JOBS }, (_, number) => `job${site}-${number}`));
  await together(async (site) => {
    for (const name of names[site]) await enqueue(site, name);
  });
  await until(() => new Set(runs.map((run) => run.site)).size === 2);
  await settle();
  isGateOpen = true;
  await eventually(() => new Set(runs.map((run) => run.name)).size === 2 * JOBS);
  // A second run of a job would begin within a few round trips.
  await sleep(1000);
  check(runs.map((run) => run.name).sort(), names.flat(), "jobs that ran");
  await measure("enqueue", (site) => enqueue(site, "measured"));
}
