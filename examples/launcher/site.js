// A process of `quipu serve --http` on free ports of this machine, which can be killed and restarted.
import { spawn } from "node:child_process";
import { randomBytes, randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

/** @import { ChildProcess } from "node:child_process" */
/** @import { AddressInfo, Server } from "node:net" */

const PROGRAM = process.env.QUIPU ?? fileURLToPath(new URL("../../target/debug/quipu", import.meta.url));
const START_TIMEOUT_MS = 60_000;

/** The blocks of ports from which `freePorts` chooses. */
const [FIRST_PORT, BLOCKS, BLOCK_SIZE] = [11_000, 1000, 10];

/** The secrets of all sites that this process starts. Pages only get tokens. */
export const PASSWORD = randomBytes(6).toString("hex");
export const TOKEN_SECRET = randomBytes(32).toString("hex");
const CLUSTER_SECRET = randomBytes(32).toString("hex");

/**
 * Starts a server on a free port of this machine, and returns the port.
 *
 * @param {Server} server
 */
export async function listen(server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return /** @type {AddressInfo} */ (server.address()).port;
}

/**
 * Reserves up to nine consecutive ports until this process ends.
 *
 * The system may give a port of its own range to any socket, so these lie below it. The process keeps listening on the
 * first port of their block, so that no other process takes the same block.
 *
 * @param {number} count
 */
export async function freePorts(count) {
  if (count >= BLOCK_SIZE) throw new RangeError(`a block has only ${BLOCK_SIZE - 1} ports`);

  for (let attempt = 0; attempt < BLOCKS; attempt++) {
    const first = FIRST_PORT + BLOCK_SIZE * randomInt(BLOCKS);
    const lock = await tryListen(first);
    if (!lock) continue;

    const ports = Array.from({ length: count }, (_, index) => first + 1 + index);
    const probes = await Promise.all(ports.map(tryListen));
    await Promise.all(probes.map((probe) => probe && once(probe.close(), "close")));
    lock.unref();
    if (probes.every(Boolean)) return ports;
  }
  throw new Error(`no ${count} free ports were found from ${FIRST_PORT} on`);
}

/**
 * Returns a server that listens on a port, or nothing if the port is taken.
 *
 * @param {number} port
 */
function tryListen(port) {
  const server = createServer().listen(port, "127.0.0.1");
  return once(server, "listening").then(
    () => server,
    () => undefined,
  );
}

export class Site {
  /** @type {ChildProcess | undefined} */
  process;
  #directory = mkdtempSync(join(tmpdir(), "quipu-site-"));
  #flags;

  /**
   * Starts the sites of a new cluster. The first one is the home.
   *
   * @param {string[]} names
   * @param {string[]} [origins] the origins of the pages that may connect
   * @param {string[]} [settings] further flags of each site
   */
  static async startCluster(names, origins = [], settings = []) {
    const ports = await freePorts(2 * names.length);
    const flags = [...settings, ...origins.flatMap((origin) => ["--http-origin", origin])];
    const sites = [];
    for (const [index, name] of names.entries()) {
      const peer = index > 0 ? ["--peer", `127.0.0.1:${ports[0]}`] : [];
      const site = new Site(name, ports[2 * index], ports[2 * index + 1], [...flags, ...peer]);
      await site.start();
      sites.push(site);
    }
    return sites;
  }

  /**
   * @param {string} name
   * @param {number} port the port for Redis clients
   * @param {number} httpPort
   * @param {string[]} flags
   */
  constructor(name, port, httpPort, flags) {
    this.name = name;
    this.port = port;
    this.url = `http://127.0.0.1:${httpPort}`;
    this.#flags = [
      "--site",
      name,
      "--port",
      `${port}`,
      "--http",
      `${httpPort}`,
      "--data",
      this.#directory,
      ...flags,
    ];
    process.on("exit", () => {
      this.process?.kill("SIGKILL");
      rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  /**
   * Starts the process unless it runs, and waits until it is ready.
   *
   * @param {string[]} flags further flags for this start
   */
  async start(...flags) {
    if (this.process) return;
    const secrets = {
      QUIPU_REQUIREPASS: PASSWORD,
      QUIPU_SECRET: CLUSTER_SECRET,
      QUIPU_TOKEN_SECRET: TOKEN_SECRET,
    };
    const env = { ...process.env, ...secrets };
    const child = spawn(PROGRAM, ["serve", ...this.#flags, ...flags], { env, stdio: ["ignore", "ignore", "pipe"] });
    let log = "";
    child.stderr.on("data", (text) => (log = (log + text).slice(-2000)));
    await once(child, "spawn").catch((error) => {
      throw new Error(`${error.message}; run \`cargo build\`, or set QUIPU to the path of the program`);
    });
    this.process = child;
    child.on("exit", () => (this.process = undefined));
    for (
      const deadline = Date.now() + START_TIMEOUT_MS;
      this.process && Date.now() < deadline;
      await sleep(20)
    ) {
      const signal = AbortSignal.timeout(START_TIMEOUT_MS);
      if (
        await fetch(`${this.url}/ready`, { signal }).then(
          ({ ok }) => ok,
          () => false,
        )
      )
        return;
    }

    await this.kill();
    throw new Error(`the site ${this.name} did not start:\n${log}`);
  }

  /** Ends the process with SIGKILL. Its data stays. */
  async kill() {
    if (this.process?.kill("SIGKILL")) await once(this.process, "exit");
  }
}
