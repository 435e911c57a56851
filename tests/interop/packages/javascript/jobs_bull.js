// Jobs of Bull, for `cargo xtask jobs`.
// @ts-check
import Queue from "bull";
import { note, sure } from "./jobs.js";
import { URL1, done } from "./sites.js";

const [, , role, first, count] = process.argv;
const queue = new Queue("numbers", URL1);
if (role === "work") {
  queue.process((job) => note(job.data.number));
  queue.on("error", (error) => console.error(error.message));
} else {
  for (let number = Number(first); number < Number(first) + Number(count); number++) {
    await sure(() => queue.add({ number }));
  }
  done();
}
