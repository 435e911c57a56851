// Helpers of the client's tests: devices, `redis-cli`, and a network that fails on demand.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, promisify } from "node:util";
import { connect } from "quipu-crdt/client";
import { sign } from "quipu-crdt/token";
import { PASSWORD, TOKEN_SECRET, listen } from "../../../examples/launcher/site.js";
import { program } from "../programs.js";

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
    if (isDeepStrictEqual(await read(), expected)) return;
  }
  assert.deepEqual(await read(), expected);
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

/** A proxy in front of a site. Its fields switch faults on and off. */
export async function network(t, site) {
  const held = [];
  const link = {
    isDown: false,
    /** Called with the URL and body of each request except streams. "request" loses it, and "reply" loses its response. */
    lose: () => undefined,
    /** Delays the events, or the responses to other requests, until `release`. */
    holding: undefined,
    posts: [],
    release() {
      link.holding = undefined;
      held.splice(0).forEach((send) => send());
    },
    cut() {
      link.isDown = true;
      server.closeAllConnections();
    },
  };
  const server = createServer(async (incoming, response) => {
    const body = await text(incoming).catch(() => undefined);
    if (body === undefined) return;
    const { method, headers, url } = incoming;
    const isChange = method === "POST" && url !== "/v1/events";
    const lost = isChange ? link.lose(url, body) : undefined;
    if (link.isDown || lost === "request") return response.destroy();
    if (isChange) link.posts.push(url);
    const pass = (send) => link.holding === (isChange ? "replies" : "events") ? held.push(send) : send();
    const outgoing = request(site.url + url, { method, headers, agent: false }, (reply) => {
      if (lost) return response.destroy();
      response.writeHead(reply.statusCode, reply.headers);
      reply.on("data", (chunk) => pass(() => response.write(chunk)));
      reply.on("end", () => pass(() => response.end())).on("error", () => response.destroy());
    });
    response.on("close", () => outgoing.destroy());
    outgoing.on("error", () => response.destroy()).end(body);
  });
  link.url = `http://127.0.0.1:${await listen(server)}`;
  t.after(() => server.close().closeAllConnections());
  return link;
}
