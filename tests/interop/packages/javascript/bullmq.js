// bullmq: jobs, events, flows
// Needs: the home
// @ts-check
import assert from "node:assert/strict";
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";
import { ROUNDS, check, eventually, job, measure, raceJobs, settle } from "./races.js";
import { PORT1, PORT2, done } from "./sites.js";

const sites = [PORT1, PORT2].map((port) => ({ connection: { host: "127.0.0.1", port, maxRetriesPerRequest: null } }));
const queues = sites.map((site) => new Queue("jobs", site));
const workers = sites.map((options, site) => new Worker("jobs", ({ name }) => job(name, site), options));
await raceJobs((site, name) => queues[site].add(name, {}));
for (const [site, queue] of queues.entries()) {
  const events = new QueueEvents("jobs", sites[site]);
  await events.waitUntilReady();
  assert.equal(await (await queue.add("result", {})).waitUntilFinished(events, 30_000), "result");
}
await Promise.all(workers.map((worker) => worker.close()));

// The two children of a flow end at the same moment, at different sites.
let children = 0;
/** @type {number[]} */
const parents = [];
for (const options of sites) {
  new Worker("children", async ({ data }) => {
    children++;
    await eventually(() => children >= 2 * (data.round + 1));
  }, options);
  new Worker("parents", async ({ data }) => void parents.push(data.round), options);
}
for (let round = 0; round < ROUNDS; round++) {
  const child = { name: "child", queueName: "children", data: { round } };
  const flow = { name: "parent", queueName: "parents", data: { round }, children: [child, child] };
  await new FlowProducer(sites[round % 2]).add(flow);
  await eventually(() => parents.length > round);
}
await settle();
check(parents, [...Array(ROUNDS).keys()], "parents that ran");

const bulk = Array.from({ length: 100 }, () => ({ name: "bulk", data: {} }));
await measure("`addBulk` of 100", (site) => queues[site].addBulk(bulk));
done();
