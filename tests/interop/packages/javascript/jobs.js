// @ts-check
// The job that the workers of several packages run.

import { appendFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

/**
 * Works a little, and writes a number into the file `DONE`.
 * @param {number} number
 */
export async function note(number) {
  await sleep(50);
  await appendFile(/** @type {string} */ (process.env.DONE), `${number}\n`);
}

/**
 * Adds a job. While the link to the home is cut, the server refuses it.
 * `cargo xtask jobs` ends a script that takes too long.
 * @param {() => Promise<unknown>} add
 */
export async function sure(add) {
  for (;;) {
    try {
      return await add();
    } catch (error) {
      if (!String(error).includes("LOADING ")) throw error;
      await sleep(100);
    }
  }
}
