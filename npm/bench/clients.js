// Measures one server with 1,000 connected clients: `node bench/clients.js PROGRAM [CLIENTS] [SECONDS] [http]`, after `npm run build`.
//
// Each client has a token and a WebSocket, or with `http` an event stream. It watches a counter that all share, and a text and
// its presence with nine others. The script speaks the protocols itself, which costs less than the real client. It reads the server's CPU time and
// memory from Linux's /proc, and fails if any client ends with another value than the server.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { Agent, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text as readText } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Text } from "quipu-crdt";
import WebSocket from "ws";

const [PROGRAM = "quipu", CLIENTS = "1000", SECONDS = "10", TRANSPORT = "socket"] = process.argv.slice(2);
const PER_TEXT = 10;
const SECRET = randomBytes(32).toString("hex");
/** The unit of CPU times in /proc, in milliseconds. */
const TICK = 10;

/** @typedef {{ sources?: unknown, value?: string, state?: string, delta?: string, version?: string | null }} ServerEvent */

class Client {
  text = new Text();
  likes = 0;
  sent = 0;
  events = 0;
  id = randomBytes(12).toString("hex");
  source = randomBytes(12).toString("hex");
  agent = new Agent({ keepAlive: true });

  /** @param {number} port @param {number} number */
  constructor(port, number) {
    this.port = port;
    this.key = `note:${Math.floor(number / PER_TEXT)}`;
    const claims = { sub: `user${number}`, exp: Math.floor(Date.now() / 1000) + 3600, write: ["likes", this.key] };
    const body = [{ alg: "HS256" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    this.token = `${body}.${createHmac("sha256", SECRET).update(body).digest("base64url")}`;
  }

  /** Sends a POST, or a GET if there is no body. @param {string} path @param {object} [body] */
  async send(path, body) {
    const [method, headers] = [body ? "POST" : "GET", { authorization: `Bearer ${this.token}` }];
    const sent = request({ host: "127.0.0.1", port: this.port, path, method, headers, agent: this.agent });
    /** @type {import("node:http").IncomingMessage} */
    const response = (await once(sent.end(body && JSON.stringify(body)), "response"))[0];
    assert.equal(response.statusCode, 200, path);
    return response;
  }

  /** @param {string} path @param {object} [body] */
  async call(path, body) {
    return JSON.parse(await readText(await this.send(path, body)));
  }

  async connect() {
    const query = `key=likes&source=${this.source}&state=${this.key}&presence=${this.key}&client=${this.id}`;
    const lines = createInterface(await this.send(`/v1/events?${query}`));
    lines.on("line", (line) => line.startsWith("data: ") && this.receive(JSON.parse(line.slice("data: ".length))));
    // The server is stopped at the end, which resets the connection.
    lines.on("error", () => {});
  }

  /** @param {ServerEvent} event */
  async receive({ sources, value, state, delta, version }) {
    this.events += 1;
    if (sources) this.likes = Number(value);
    if (version) ({ delta } = await this.call(`/v1/states/${state}`, { version: base64(this.text.version()) }));
    if (delta) this.text.join(Buffer.from(delta, "base64"));
  }

  async type() {
    await this.call(`/v1/states/${this.key}`, { delta: base64(this.text.insert(this.text.length, "x")) });
  }

  async like() {
    await this.call(`/v1/sources/${this.source}`, { first: ++this.sent, commands: [["INCR", "likes"]] });
  }
}

class SocketClient extends Client {
  /** @type {Map<number, (reply: any) => void>} */
  pending = new Map();
  lastId = 0;
  unfinished = "";

  async connect() {
    this.socket = new WebSocket(`ws://127.0.0.1:${this.port}/v1/socket`);
    this.socket.on("error", () => {}).on("message", (/** @type {unknown} */ data) => this.read(String(data)));
    await once(this.socket, "open");

    const keys = { key: "likes", source: this.source, state: this.key, presence: this.key, client: this.id };
    await this.ask(`auth ${this.token}`);
    await this.ask(`watch ${JSON.stringify(keys)}`);
  }

  /** @param {string} path @param {object} [body] */
  call(path, body) {
    return this.socket && body ? this.ask(`post ${path} ${JSON.stringify(body)}`) : super.call(path, body);
  }

  /** @param {string} request */
  ask(request) {
    this.socket?.send(`1 ${++this.lastId} ${request}\n`);
    return new Promise((resolve) => this.pending.set(this.lastId, resolve));
  }

  /** @param {string} text */
  read(text) {
    const lines = (this.unfinished + text).split("\n");
    this.unfinished = lines.pop() ?? "";
    for (const line of lines.filter(Boolean)) {
      const [, id, word, body] = /^1 (\d+) (event|20\d) ?(.*)/.exec(line) ?? assert.fail(line);
      if (word === "event") void this.receive(JSON.parse(body));
      else this.pending.get(Number(id))?.(JSON.parse(body || "{}"));
    }
  }
}

/** @param {Uint8Array} bytes */
function base64(bytes) {
  return Buffer.from(bytes).toString("base64");
}

/** Returns the CPU time of a process in milliseconds, and its resident memory in MB. @param {number | undefined} pid */
function usage(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
  const resident = /VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
  return { cpu: (Number(fields[11]) + Number(fields[12])) * TICK, memory: Number(resident) / 1000 };
}

/** Starts an action a number of times per second. @param {number} rate @param {(turn: number) => Promise<void>} action */
async function repeat(rate, action) {
  const begin = performance.now();
  const running = [];
  for (let turn = 0; turn < rate * Number(SECONDS); turn++) {
    const early = begin + (turn * 1000) / rate - performance.now();
    if (early > 0) await sleep(early);
    running.push(action(turn));
  }
  await Promise.all(running);
}

/** Waits until each client has the server's values. @param {Client[]} clients */
async function converge(clients) {
  const likes = (await clients[0].call("/v1/counters/likes")).value;
  for (let first = 0; first < clients.length; first += PER_TEXT) {
    const group = clients.slice(first, first + PER_TEXT);
    const text = (await group[0].call(`/v1/states/${group[0].key}`)).value;
    const deadline = performance.now() + 30_000;
    while (group.some((client) => client.likes !== likes || client.text.value !== text)) {
      assert(performance.now() < deadline, `the clients of ${group[0].key} differ from the server`);
      await sleep(10);
    }
  }
}

/** @param {number} port @param {number | undefined} pid */
async function measure(port, pid) {
  const Type = TRANSPORT === "http" ? Client : SocketClient;
  const clients = Array.from({ length: Number(CLIENTS) }, (_, number) => new Type(port, number));
  const typists = clients.filter((_, number) => number % PER_TEXT === 0);
  const events = () => clients.reduce((sum, client) => sum + client.events, 0);
  /** @type {Record<string, () => Promise<unknown>>} */
  const phases = {
    "connect, and load the texts": async () => {
      for (const client of typists) await client.type();
      for (const client of clients) await client.connect();
      await converge(clients);
    },
    idle: () => sleep(Number(SECONDS) * 1000),
    [`${typists.length} clients type 5 characters per second`]: async () => {
      await repeat(5 * typists.length, (turn) => typists[turn % typists.length].type());
      await converge(clients);
    },
    "10 likes per second, sent to all": async () => {
      await repeat(10, (turn) => clients[turn % clients.length].like());
      await converge(clients);
    },
  };
  console.log("| phase | seconds | events | server's CPU time | resident memory |\n|---|---|---|---|---|");
  console.log(`| no clients | | | | ${usage(pid).memory.toFixed(0)} MB |`);
  for (const [name, run] of Object.entries(phases)) {
    const before = { ...usage(pid), time: performance.now(), events: events() };
    await run();
    const [{ cpu, memory }, seconds] = [usage(pid), (performance.now() - before.time) / 1000];
    const cells = [name, seconds.toFixed(1), events() - before.events, `${cpu - before.cpu} ms`, `${memory.toFixed(0)} MB`];
    console.log(`| ${cells.join(" | ")} |`);
  }
}

const data = mkdtempSync(join(tmpdir(), "quipu-clients-"));
const options = ["serve", "--port", "0", "--http", "0", "--data", data, "--token-secret", SECRET];
const server = spawn(PROGRAM, options, { stdio: ["ignore", "ignore", "pipe"] });
const ended = once(server, "exit");
try {
  /** @type {Promise<number>} */
  const port = new Promise((resolve, reject) => {
    createInterface(server.stderr).on("line", (line) => {
      const found = /:(\d+)\/openapi\.json/.exec(line);
      if (found) resolve(Number(found[1]));
    });
    ended.then(() => reject(new Error(`${PROGRAM} has ended`)), reject);
  });
  await measure(await port, server.pid);
} finally {
  server.kill("SIGKILL");
  await ended;
  rmSync(data, { recursive: true });
}
