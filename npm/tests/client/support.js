// Helpers of the client's tests: devices, and `redis-cli`.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, promisify } from "node:util";
import { connect } from "quipu-crdt/client";
import { sign } from "quipu-crdt/token";
import { PASSWORD, TOKEN_SECRET } from "../../../examples/launcher/site.js";
import { program } from "../programs.js";

export { network } from "./network.js";

export const tokenFor = (grant = { write: ["*"] }) => sign(TOKEN_SECRET, grant);

/** Runs `redis-cli` at a site, and returns its output. */
export async function redis(site, ...command) {
  const env = { ...process.env, REDISCLI_AUTH: PASSWORD };
  const { stdout } = await promisify(execFile)(program("redis-cli"), ["-p", site.port, ...command], {
    env,
    timeout: 30_000,
  });
  return stdout.trim();
}

/** Waits until `read` returns the expected value. */
export async function eventually(read, expected = true) {
  for (const deadline = Date.now() + 30_000; Date.now() < deadline; await sleep(20)) {
    if (isDeepStrictEqual(await within(60_000, read), expected)) return;
  }
  assert.deepEqual(await within(60_000, read), expected);
}

/** Returns the result of `read`. If it hangs, the test fails with its source, and the other tests still run. */
async function within(timeout, read) {
  let timer;
  const expired = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no result after ${timeout} ms: ${read}`)), timeout);
  });
  try {
    return await Promise.race([read(), expired]);
  } finally {
    clearTimeout(timer);
  }
}

const root = mkdtempSync(join(tmpdir(), "quipu-client-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true }));

export const newStorage = () => mkdtempSync(join(root, "device-"));

/** Connects a client that is closed after the test. Its `errors` are those that it has reported. */
export function device(t, sites, options = {}) {
  const errors = [];
  const urls = [sites].flat().map((site) => site.url);
  const client = connect(urls, {
    token: tokenFor(),
    storage: newStorage(),
    onError: (error) => errors.push(error),
    ...options,
  });
  t.after(() => client.close());
  return Object.assign(client, { errors });
}

/** Returns the list of the values that a handle shows from now on, without repetitions. */
export function history(handle) {
  const values = [handle.value];
  handle.subscribe((value) => value === values.at(-1) || values.push(value));
  return values;
}
