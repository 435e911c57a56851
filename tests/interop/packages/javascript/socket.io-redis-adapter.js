// @socket.io/redis-adapter: rooms of several servers
// @ts-check
import { createServer } from "node:http";
import { createAdapter } from "@socket.io/redis-adapter";
import { createClient } from "redis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { measure, raceMessages } from "./races.js";
import { URL1, URL2, done, until } from "./sites.js";

/**
 * Starts a server, and returns it with its port.
 * @param {string} url
 * @returns {Promise<[Server, number]>}
 */
async function start(url) {
  const publisher = await createClient({ url }).connect();
  const subscriber = await publisher.duplicate().connect();
  const http = createServer();
  const server = new Server(http, { adapter: createAdapter(publisher, subscriber) });
  server.on("connection", (socket) => void socket.join("room"));
  await new Promise((resolve) => http.listen(0, "127.0.0.1", () => resolve(undefined)));
  return [server, /** @type {import("node:net").AddressInfo} */ (http.address()).port];
}

const sites = [await start(URL1), await start(URL2)];
/** @type {string[][]} */
const received = [[], []];
for (const [site, [, port]] of sites.entries()) {
  io(`http://127.0.0.1:${port}`).on("chat", (message) => received[site].push(message));
}
for (const [server] of sites) await until(async () => (await server.fetchSockets().catch(() => [])).length === 2);
await raceMessages(async (site, message) => sites[site][0].to("room").emit("chat", message), received);
await measure("emit", async (site) => sites[site][0].to("room").emit("chat", "message"));
done();
