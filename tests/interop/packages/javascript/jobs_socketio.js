// Events of socket.io, for `cargo xtask jobs`. Each goes to the one client in its room.
// @ts-check
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { createAdapter } from "@socket.io/redis-streams-adapter";
import { createClient } from "redis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { note } from "./jobs.js";
import { URL1, done, until } from "./sites.js";

const [, , role, first, count] = process.argv;
const redis = createClient({ url: URL1 });
redis.on("error", (error) => console.error(error.message));
await redis.connect();
const http = createServer();
const server = new Server(http, { adapter: createAdapter(redis) });
if (role === "work") {
  server.on("connection", (socket) => socket.join(`room${process.argv[3]}`));
  http.listen(0, "127.0.0.1", () => {
    const address = /** @type {import("node:net").AddressInfo} */ (http.address());
    io(`http://127.0.0.1:${address.port}`).on("job", note);
  });
} else {
  // Clients get only what is sent after they have come, so the first producer of each site waits.
  if (Number(first) <= Number(count)) await until(async () => (await server.fetchSockets().catch(() => [])).length === 2);
  for (let number = Number(first); number < Number(first) + Number(count); number++) {
    server.to(`room${number % 2}`).emit("job", number);
    // Events have no backlog, so only a steady flow meets a fault.
    await sleep(50);
  }
  await sleep(1000);
  done();
}
