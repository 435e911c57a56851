// Starts an example in a terminal: `node examples/launcher/start.js shop`. `cargo xtask example shop` builds
// first.
import { createInterface } from "node:readline";
import { serve } from "./pages.js";
import { PASSWORD } from "./site.js";

const name = process.argv[2];
if (name !== "shop" && name !== "notes") {
  console.error("usage: node examples/launcher/start.js shop|notes");
  process.exit(2);
}

// The sites are stopped by a handler of the event `exit`, which a signal would skip.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit());

const { application, commands, startBackEnd } = await import(`../${name}/server.js`);
const { pages, sites, urls } = await serve(application);
await startBackEnd?.(urls);

console.log("Open both pages side by side. Each is a device at its own site:\n");
sites.forEach((site, index) => console.log(`  ${site.name}  ${pages[index]}`));
console.log("\nAny Redis client reads the same data:\n");
for (const command of commands)
  console.log(`  REDISCLI_AUTH=${PASSWORD} redis-cli -p ${sites[1].port} ${command}`);
console.log(
  "\nType paris or tokyo to kill that site, and again to restart it. Ctrl-C stops all and deletes the data.",
);

for await (const line of createInterface({ input: process.stdin })) {
  const site = sites.find((site) => site.name === line.trim());
  await (site?.process ? site.kill() : site?.start());
  console.log(sites.map((site) => `${site.name} is ${site.process ? "running" : "killed"}`).join(", "));
}
