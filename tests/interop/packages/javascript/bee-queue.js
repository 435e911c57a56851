// bee-queue: jobs
// Needs: the home
// @ts-check
import assert from "node:assert/strict";
import { once } from "node:events";
import Queue from "bee-queue";
import { job, raceJobs } from "./races.js";
import { PORT1, PORT2, done } from "./sites.js";

const queues = [PORT1, PORT2].map((port) => new Queue("example", { redis: { host: "127.0.0.1", port } }));
for (const [site, queue] of queues.entries()) {
  queue.process((/** @type {{ data: { name: string } }} */ { data }) => job(data.name, site));
}
await raceJobs((site, name) => queues[site].createJob({ name }).save());
const added = queues[0].createJob({ name: "result" });
const [[result]] = await Promise.all([once(added, "succeeded"), added.save()]);
assert.equal(result, "result");
done();
