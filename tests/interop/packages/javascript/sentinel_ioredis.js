// A producer and a worker with ioredis, for `cargo xtask sentinel`.
// @ts-check
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { note } from "./jobs.js";

const [, , role, ...ports] = process.argv;
// The producer learns of the other sites from the first one. The worker subscribes to `+switch-master`.
const known = role === "add" ? ports.slice(0, 1) : ports;
const sentinels = known.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const client = new Redis({ sentinels, name: "mymaster", failoverDetector: role === "work" });
client.on("error", (error) => console.error(error.message));
// ioredis closes for good if that message arrives while it reconnects.
client.on("end", () => void client.connect().catch(console.error));
for (;;) {
  try {
    if (await (role === "add" ? client.rpush("jobs", 1) : client.blpop("jobs", 1))) await note(1);
  } catch (error) {
    console.error(String(error));
    await sleep(100);
  }
}
