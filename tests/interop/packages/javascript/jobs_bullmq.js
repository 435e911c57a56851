// Jobs of BullMQ, for `cargo xtask jobs`.
// @ts-check
import { Queue, Worker } from "bullmq";
import { note, sure } from "./jobs.js";
import { PORT1, done } from "./sites.js";

const [, , role, first, count] = process.argv;
const connection = { host: "127.0.0.1", port: PORT1, maxRetriesPerRequest: null };
if (role === "work") {
  const worker = new Worker("numbers", (job) => note(job.data.number), { connection });
  worker.on("error", (error) => console.error(error.message));
} else {
  const queue = new Queue("numbers", { connection });
  for (let number = Number(first); number < Number(first) + Number(count); number++) {
    await sure(() => queue.add("note", { number }));
  }
  done();
}
