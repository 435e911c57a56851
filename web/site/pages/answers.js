// @ts-check
// The measurement that ends the answer to each interview question. It is made when the question is opened.

import { getEngine } from "../engine.js";
import { find, known, program } from "../tasks.js";
import { SKETCH_BYTES, VIEWERS, countViewers, mergeInAnyOrder } from "./figures.js";

const SEEDS = 100;

/** Tests the start and the solution of a task, and returns how many tests of each have a wrong result.
 * @param {string} name
 * @param {string} builtIn the node in place of the solution, if the course is served without solutions
 */
async function failures(name, builtIn) {
  const engine = await getEngine();
  const task = known(name);
  const right = task.solution.javascript ? program(task, "solution") : { builtin: builtIn };
  const found = [];
  for (const node of [program(task, "start"), right]) found.push(await engine.explore(node, task.options, SEEDS, () => {}));
  return found.map(({ failed, unanswered }) => failed - unanswered);
}

/** The median time of an add, in ms, with servers 100 ms apart.
 * @param {string} builtin
 */
async function timeOfAdd(builtin) {
  const engine = await getEngine();
  const { results } = await engine.test({ builtin }, { workload: "g-counter", nodeCount: 3, rate: 20, timeLimit: 5, quietTime: 2, latency: 100, seed: 1 });
  return Math.round(results["latency-ms"]?.add?.["0.5"] ?? 0);
}

/** The number of HyperLogLogs, each with another hash function. */
const SKETCHES = 10;

/**
 * The measurement for the ID of each question in `questions.json`. `show` replaces its sentence.
 * @type {Record<string, (show: (words: string) => void) => Promise<void>>}
 */
export const MEASUREMENTS = {
  async likes(show) {
    const [shared, own] = await failures("one-per-node", "gossip");
    const lost = `With one shared number, ${shared} of ${SEEDS} tests lost likes just now. With one number per server, ${own} did.`;
    show(lost);
    const [swap, counter] = [await timeOfAdd("cas"), await timeOfAdd("gossip")];
    show(`${lost} With servers 100 ms apart, a like took ${swap} ms by compare-and-swap in one store, and ${counter} ms in a G-Counter.`);
  },

  async crdt(show) {
    const { orders, maximum, sum } = mergeInAnyOrder();
    const results = (/** @type {number} */ count) => (count === 1 ? "the same result each time" : `${count} different results`);
    show(`This page has just merged three replicas in ${orders.toLocaleString("en")} random orders, some of them twice. `
      + `Merging by maximum gave ${results(maximum)}, and merging by sum gave ${results(sum)}.`);
  },

  async "own-like"(show) {
    const engine = await getEngine();
    const actions = [{ at: 100, node: "n0", request: { type: "add", delta: 1 } }];
    const node = find("tick-only")?.solution.javascript ? program(known("tick-only"), "solution") : program(known("one-per-node"), "start");
    const { replies } = await engine.cluster(node, {
      nodeCount: 2, seed: 1, latency: 80, until: 1000,
      actions: [...actions, ...Array.from({ length: 160 }, (_, index) => ({ at: 102 + 5 * Math.floor(index / 2), node: `n${index % 2}`, request: { type: "read" } }))],
    });
    const shows = (/** @type {any} */ { request, body }, /** @type {number} */ server) => request > 0 && (request - 1) % 2 === server && body.value === 1;
    const seen = (/** @type {number} */ server) => {
      const times = replies.filter((/** @type {any} */ reply) => shows(reply, server)).map((/** @type {any} */ reply) => reply.at);
      return Math.round(Math.min(...times) - 100);
    };
    show(`With 80 ms between two servers, a read at the first one showed the like after ${seen(0)} ms just now, and a read at the second one after ${seen(1)} ms.`);
  },

  async viewers(show) {
    const errors = [];
    for (let seed = 1; seed <= SKETCHES; seed += 1) {
      errors.push(100 * ((await countViewers(seed)) / VIEWERS - 1));
      if (seed === 1) continue;
      const [least, most] = [Math.min(...errors.map(Math.abs)), Math.max(...errors.map(Math.abs))];
      const typical = Math.sqrt(errors.reduce((sum, error) => sum + error ** 2, 0) / seed);
      show(`This page has counted ${VIEWERS / 1e6} million distinct viewers in ${(SKETCH_BYTES / 1000).toFixed(1)} kB, with ${seed} different hash functions. `
        + `The estimates were ${least.toFixed(1)} to ${most.toFixed(1)} % off, and the standard error was ${typical.toFixed(1)} %.`);
    }
  },

  async "pn-counter"(show) {
    const [single, pair] = await failures("pn-counter", "gossip");
    show(`With one count per server, ${single} of ${SEEDS} tests ended with a wrong value just now. With two, ${pair} did.`);
  },

  async lock(show) {
    const times = [];
    for (const node of ["locked", "cas", "gossip"]) times.push(await timeOfAdd(node));
    const [lock, swap, counter] = times;
    show(`With servers 100 ms apart, an add took ${lock} ms with a lock just now, ${swap} ms with compare-and-swap, and ${counter} ms with a CRDT.`);
  },
};
