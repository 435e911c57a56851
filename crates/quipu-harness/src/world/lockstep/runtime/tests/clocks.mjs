// Uses each clock, timer and source of randomness once. `tests/mod.rs` has the expected output.
import crypto, { getRandomValues, randomBytes, randomInt, randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const clocks = () => [Date.now() / 1e3, performance.now() / 1e3, Number(process.hrtime.bigint()) / 1e9];
const started = clocks();
await readFile(new URL(import.meta.url));
console.log(new Date().toISOString().slice(0, 19));

const words = getRandomValues(new Uint32Array(2)).join();
for (const value of [Math.random(), randomUUID(), randomBytes(8).toString("hex"), randomInt(1e9), words, process.pid]) {
  console.log("random", value);
}

// Older versions of Node lack this function.
const uuid = Reflect.get(crypto, "randomUUIDv7")?.();
if (uuid) console.log(/^018bcfe5-68..-7/.test(uuid) ? "random" : "not the virtual time:", uuid);

setTimeout(() => console.log("disposed"), 10)[Symbol.dispose]();
const interval = setInterval(() => console.log("tick"), 2000);
setTimeout(() => clearInterval(Number(interval)), 5000);
clearTimeout(setTimeout(() => console.log("cleared"), 10));

for await (const line of createInterface({ input: process.stdin })) {
  console.log("got", line);
  await sleep(60_000);
  console.log(...clocks().map((now, index) => Math.round(now - started[index])));
  await sleep(60_000, null, { signal: AbortSignal.timeout(10_000) }).catch((error) => console.error(error.cause.name));
  process.exit(3);
}
