// bull: jobs
// Needs: the home
// @ts-check
import assert from "node:assert/strict";
import Bull from "bull";
import { job, raceJobs } from "./races.js";
import { URL1, URL2, done } from "./sites.js";

const queues = [new Bull("queue", URL1), new Bull("queue", URL2)];
for (const [site, queue] of queues.entries()) void queue.process(({ data }) => job(data.name, site));
await raceJobs((site, name) => queues[site].add({ name }));
for (const queue of queues) assert.equal(await (await queue.add({ name: "result" })).finished(), "result");
done();
