// @ts-check
// The addresses of two sites, which are the same if there is only one. The scripts of this folder use them.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

export const URL1 = process.env.REDIS_URL ?? "redis://127.0.0.1:6379";
export const URL2 = process.env.REDIS_URL2 ?? URL1;
export const [PORT1, PORT2] = [URL1, URL2].map((url) => Number(new URL(url).port));

/**
 * Waits until a change has arrived at the other site.
 * @param {() => unknown} condition
 */
export async function until(condition) {
  const end = Date.now() + 60_000;
  while (!(await condition())) {
    assert(Date.now() < end, "the other site has not received the change");
    await sleep(20);
  }
}

/** Ends the script although clients are connected. */
export function done() {
  process.exit(0);
}

for (const event of ["uncaughtException", "unhandledRejection"]) {
  process.on(event, (error) => {
    console.error(error);
    process.exit(1);
  });
}
