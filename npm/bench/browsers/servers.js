// The server of each library, and a proxy that counts bytes.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Site, freePorts, listen } from "../../../examples/launcher/site.js";

/**
 * Starts the server of a library.
 *
 * @param {string} library
 * @param {string} origin the origin of the pages
 * @param {string} directory for the server's data
 */
export async function startServer(library, origin, directory) {
  if (library === "quipu") {
    const [site] = await Site.startCluster(["paris"], [origin]);
    return { scheme: "http", port: Number(new URL(site.url).port), stop: () => site.kill() };
  }
  const [port] = await freePorts(1);
  const script = library === "yjs" ? "node_modules/y-websocket/bin/server.cjs" : `apps/${library}/server.js`;
  const env = {
    ...process.env,
    HOST: "127.0.0.1",
    PORT: `${port}`,
    DATA: directory,
    YPERSISTENCE: directory,
  };
  const child = spawn(process.execPath, [fileURLToPath(new URL(script, import.meta.url))], {
    env,
    stdio: ["ignore", "ignore", "inherit"],
  });
  const stop = () => child.kill("SIGKILL");
  process.on("exit", stop);
  for (
    const deadline = Date.now() + 60_000;
    child.exitCode === null && Date.now() < deadline;
    await sleep(100)
  ) {
    const socket = connect(port, "127.0.0.1");
    if (
      await once(socket, "connect").then(
        () => socket.destroy(),
        () => false,
      )
    )
      return { scheme: "ws", port, stop };
  }
  throw new Error(`the server of ${library} did not start`);
}

/**
 * Starts a TCP proxy that counts the bytes in both directions.
 *
 * @param {number} target a port of this machine
 */
export async function countingProxy(target) {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: target, host: "127.0.0.1", noDelay: true });
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from
        .on("data", (chunk) => (proxy.bytes += chunk.length))
        .on("error", () => to.destroy())
        .pipe(to);
    }
  });
  const proxy = { bytes: 0, port: await listen(server.unref()) };
  return proxy;
}
