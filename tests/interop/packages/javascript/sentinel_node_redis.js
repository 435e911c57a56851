// A producer and a worker with node-redis, for `cargo xtask sentinel`.
// @ts-check
import { setTimeout as sleep } from "node:timers/promises";
import { createSentinel } from "redis";
import { note } from "./jobs.js";

const [, , role, ...ports] = process.argv;
const sentinelRootNodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const client = createSentinel({ sentinelRootNodes, name: "mymaster" });
client.on("error", (error) => console.error(String(error)));
await client.connect();
for (;;) {
  try {
    if (await (role === "add" ? client.rPush("jobs", "1") : client.blPop("jobs", 1))) await note(1);
  } catch (error) {
    console.error(String(error));
    await sleep(100);
  }
}
