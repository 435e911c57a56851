// @ts-check
// The telling moment of each live figure, so that a page shows it before the simulator has started.

import { Worker } from "node:worker_threads";

import { latest, prepare, storesOf, watched } from "./site/cluster/trace.js";

/**
 * @typedef {import("./site/types.d.ts").Staged} Staged
 * @typedef {{ call: (name: string, ...args: any[]) => Promise<any>, stop: () => void }} Simulator
 */

/** Stands for a browser's worker. A thread of its own, because the script changes the objects of the language. */
const THREAD = `
  const { parentPort, workerData } = require("node:worker_threads");
  const self = { postMessage: (message) => parentPort.postMessage(message) };
  new Function("self", workerData)(self);
  parentPort.on("message", (data) => self.onmessage({ data }));`;

/**
 * Starts the script of the page's workers.
 * @param {string} script
 * @param {Uint8Array} module
 * @returns {Simulator}
 */
export function simulatorOf(script, module) {
  const thread = new Worker(THREAD, { eval: true, workerData: script });
  thread.postMessage({ module });
  const call = (/** @type {string} */ name, /** @type {any[]} */ ...args) => new Promise((resolve, reject) => {
    thread.once("message", ({ result, error }) => (error === undefined ? resolve(result) : reject(new Error(error))));
    thread.postMessage({ call: name, args });
  });
  return { call, stop: () => thread.terminate() };
}

/**
 * The telling moments of a task's start and solution in a scene.
 * @param {Simulator} simulator
 * @param {Staged} task
 * @param {import("./site/types.d.ts").Scene} scene
 */
export async function postersOf(simulator, task, scene) {
  return { start: await poster(simulator, task.start.javascript, scene), solution: await poster(simulator, task.solution.javascript, scene) };
}

/**
 * Runs a program through a scene, as the live figure does.
 * @param {Pick<Simulator, "call">} simulator
 * @param {string} source
 * @param {import("./site/types.d.ts").Scene} scene
 */
export async function played(simulator, source, scene) {
  const setup = { ...scene, seed: scene.seed ?? 1 };
  const trace = await simulator.call("cluster", { language: "javascript", source }, storesOf({ source }).length > 0 ? setup : watched(setup));
  return { setup, trace, prepared: /** @type {any} */ (prepare(trace, setup, { source })) };
}

/**
 * Returns the states of the nodes and stores at the telling moment, and the replies that clients have received until then.
 * A run with a store is kept whole, because the list of its requests needs room for all their calls.
 * @param {Simulator} simulator
 * @param {string} source
 * @param {import("./site/types.d.ts").Scene} scene
 */
async function poster(simulator, source, scene) {
  const { setup, trace, prepared: { nodes, stores, states, readings, rows } } = await played(simulator, source, scene);
  const time = setup.moment ?? setup.until;
  if (stores.length > 0) {
    const rounded = (/** @type {string} */ _key, /** @type {unknown} */ value) => (typeof value === "number" ? Number(value.toFixed(2)) : value);
    const messages = trace.messages.filter((/** @type {any} */ { kind }) => kind === "service");
    return JSON.parse(JSON.stringify({ rows, states: trace.states, replies: trace.replies, messages }, rounded));
  }

  const reads = nodes.flatMap((/** @type {string} */ node, /** @type {number} */ at) => {
    const reading = latest(readings[node], time);
    return reading ? [{ ...reading, request: setup.actions.length + at }] : [];
  });
  return {
    rows,
    messages: [],
    states: nodes.map((/** @type {string} */ name) => latest(states[name], time)).filter(Boolean),
    replies: [...trace.replies.filter((/** @type {any} */ { request, at }) => request < setup.actions.length && at <= time), ...reads],
  };
}
