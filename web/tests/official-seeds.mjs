// @ts-check
// `node tests/official-seeds.mjs FILE SEEDS` prints how many runs of challenge 4's official test a counter in JavaScript fails.
//
// It uses the simulator of the committed page. A run takes 50 ms there, and 2 s with a process for each node.

import { readFileSync } from "node:fs";

import { readStored } from "../stored.mjs";
import { startSimulator } from "./stored-simulator.mjs";

const OFFICIAL = { workload: "g-counter", nodeCount: 3, rate: 100, timeLimit: 20, nemesis: ["partition"], seed: 0 };

const [file, seeds] = process.argv.slice(2);
const program = { language: "javascript", source: readFileSync(file, "utf8") };
const call = await startSimulator(readStored());
const { failed, problem } = await call("explore", program, OFFICIAL, Number(seeds), false);
if (problem) throw new Error(problem.message);
console.log(String(failed));
