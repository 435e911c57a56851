// node-resque: jobs
// Needs: the home
// @ts-check
import { Queue, Worker } from "node-resque";
import { job, raceJobs, together } from "./races.js";
import { PORT1, PORT2, done } from "./sites.js";

const queues = await together(async (site) => {
  const connection = { pkg: "ioredis", host: "127.0.0.1", port: [PORT1, PORT2][site], database: 0 };
  const jobs = { job: { perform: (/** @type {string} */ name) => job(name, site) } };
  const worker = new Worker({ connection, name: `site${site}`, queues: ["jobs"], timeout: 100 }, jobs);
  await worker.connect();
  void worker.start();
  const queue = new Queue({ connection }, jobs);
  await queue.connect();
  return queue;
});
await raceJobs((site, name) => queues[site].enqueue("jobs", "job", [name]));
done();
