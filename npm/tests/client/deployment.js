// Two sharded sites on a shared log, each behind its own nginx with `deploy/nginx.conf`.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { Site, freePorts } from "../../../examples/launcher/site.js";
import { program } from "../programs.js";
import { eventually, newStorage } from "./support.js";

const RECOMMENDED = readFileSync(new URL("../../../deploy/nginx.conf", import.meta.url), "utf8");
const CORES = 2;

// Each process of each deployment has a listener for `exit`.
process.setMaxListeners(50);

/** The configurations of nginx. With a bare `proxy_pass`, nginx buffers responses and refuses a WebSocket. */
export const CONFIGURATIONS = {
  recommended: RECOMMENDED,
  plain: RECOMMENDED.replace(/(location \/v1\/ \{\s*proxy_pass [^;]*;)[^}]*/, "$1"),
};

/** Returns a deployment for the launcher's `serve`. Its `requests` lists the status and path of nginx's finished requests. */
export const behindNginx = (configuration) => async (names, applications, settings) => {
  const [natsPort, ...proxyPorts] = await freePorts(1 + names.length);
  const pages = proxyPorts.map((port) => `http://127.0.0.1:${port}`);
  const natsFlags = ["--addr", "127.0.0.1", "--port", natsPort, "--jetstream", "--store_dir", newStorage()];
  const stops = [await run("nats-server", natsFlags, natsPort)];

  const [sites, logs] = [[], []];
  const close = async () => {
    await Promise.all(sites.map((site) => site.kill()));
    await Promise.all(stops.map((stop) => stop()));
  };

  try {
    for (const [index, name] of names.entries()) {
      const flags = [...settings, "--cores", `${CORES}`, "--shared-log", `nats://127.0.0.1:${natsPort}`, ...pages.flatMap((page) => ["--http-origin", page])];
      const [port] = await freePorts(2 * CORES);
      // A process forwards to a holder on its own host, which must not be the other site.
      const site = new Site(name, port, port + CORES, [...flags, "--announce", `${["127.0.0.1", "localhost"][index]}:${port}`]);
      await site.start();
      await eventually(() => fetch(`http://127.0.0.1:${port + CORES + 1}/ready`).then(({ ok }) => ok, () => false));
      sites.push(site);

      const directory = newStorage();
      const addresses = {
        "listen 80;": `listen 127.0.0.1:${proxyPorts[index]};`,
        "127.0.0.1:8080;": `127.0.0.1:${port + CORES};`,
        "127.0.0.1:8081;": `127.0.0.1:${port + CORES + 1};`,
        "http://127.0.0.1:3000;": `${applications[index]};`,
      };
      writeFileSync(join(directory, "nginx.conf"), mainConfiguration(configuration, addresses));
      stops.push(await run("nginx", ["-p", directory, "-e", "stderr", "-c", "nginx.conf"], proxyPorts[index]));
      logs.push(join(directory, "access.log"));
    }
  } catch (error) {
    // The test's process would never end.
    await close();
    throw error;
  }

  const requests = () => logs.flatMap((log) => readFileSync(log, "utf8").trim().split("\n"));
  return { pages, urls: pages, sites, requests, close };
};

/** Wraps a configuration as Debian's main file does, for one process that writes only into its own directory. */
function mainConfiguration(configuration, addresses) {
  for (const [example, actual] of Object.entries(addresses)) {
    assert.ok(configuration.includes(example), `deploy/nginx.conf lacks ${example}`);
    configuration = configuration.replace(example, actual);
  }

  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${kind};`);
  return `daemon off; master_process off; pid nginx.pid;
    events {}
    http {
      gzip on;
      log_format brief "$status $uri";
      access_log access.log brief;
      ${temporary.join(" ")}
      ${configuration}
    }`;
}

/** Starts a program, and waits until it listens. Returns a function that stops it. */
async function run(name, flags, port) {
  const child = spawn(program(name), flags, { stdio: ["ignore", "ignore", "pipe"] });
  const exited = once(child, "exit");
  process.on("exit", () => child.kill("SIGKILL"));
  let log = "";
  child.stderr.on("data", (text) => (log = (log + text).slice(-2000)));

  await eventually(() => {
    assert.equal(child.exitCode, null, `${name} has ended:\n${log}`);
    const socket = connect(port, "127.0.0.1");
    return once(socket, "connect").then(() => true, () => false).finally(() => socket.destroy());
  });
  return () => (child.kill("SIGKILL"), exited);
}
