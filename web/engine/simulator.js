// The calls that a worker runs: tests of one node in Quipu's simulator.

import * as module from "../module/quipu_web.js";
import { observeMerge } from "./merges.js";
import { Nodes } from "./nodes.js";
import { snapshot } from "../../crates/quipu-lessons/runtimes/js/runtime/plain.js";
import * as python from "./python.js";
import { assess } from "./requirements.js";
import { Program, problemOf } from "./runtime.js";
import { SceneError, Stage } from "./scenes.js";

export { start as startPython } from "./python.js";

/** Prepares the simulator from the bytes of its module. */
export function load(bytes) {
  module.initSync({ module: bytes });
}

/** The last compiled program, because many calls in a row have the same one. */
let last = { source: null, program: null };

async function compile({ language, source }) {
  if (last.source !== source || last.language !== language) {
    const program = language === "python" ? await python.program(source) : new Program(source);
    last = { language, source, program };
  }
  return last.program;
}

/**
 * Runs `call`, which returns JSON, with the program's nodes.
 * @returns its result, the nodes, and the first problem of the source
 */
async function run(program, call, settings) {
  if (program.builtin) return { result: JSON.parse(call(program.builtin)), nodes: null, problem: null };
  let nodes = null;
  try {
    nodes = new Nodes(await compile(program), settings);
    globalThis.quipuNodes = nodes;
    const result = JSON.parse(call(undefined));
    return { result, nodes, problem: nodes.problem };
  } catch (error) {
    // After a panic, the module's memory cannot be trusted.
    if (error instanceof WebAssembly.RuntimeError) throw error;
    return { result: null, nodes, problem: nodes?.problem ?? problemOf(error, null) };
  }
}

/** Returns the program on the cluster of a task, for scripted runs. */
async function stageOf(program, options) {
  return new Stage(await compile(program), options, (recorded, setup) => {
    const nodes = (globalThis.quipuNodes = new Nodes(recorded));
    const trace = module.cluster(undefined, JSON.stringify(setup));
    if (!nodes.problem) return JSON.parse(trace);
    const { line, message } = nodes.problem;
    throw new SceneError(`The code fails in a run that checks the task's requirements${line ? `, in line ${line}` : ""}. ${message}`);
  });
}

/** The cluster on which the laws of a merge are observed. */
const LAWS_CLUSTER = { workload: "g-counter", nodeCount: 3 };

const NOTHING = { valid: false, verdict: "The node does not run.", summary: [], results: {}, story: [], page: "" };

/** The requests that nodes did not serve often enough: see `--node-availability`. */
function served(results) {
  const { required = null, unserved = [] } = results?.["node-availability"] ?? {};
  return { required, refused: unserved };
}

export const calls = {
  async test(program, options, labels = {}) {
    const call = (builtIn) => module.test(builtIn, JSON.stringify(options), JSON.stringify(labels));
    const { result, nodes, problem } = await run(program, call);
    const { console = [], uncaught = [], replies } = nodes ?? {};
    return { ...(problem ? NOTHING : result), ...served(result?.results), console, uncaught, replies: replies && [...replies], problem };
  },

  async explore(program, options, seeds) {
    const { result, problem } = await run(program, (builtIn) => module.explore(builtIn, JSON.stringify(options), seeds));
    return { ...(result ?? { done: 0, failed: 0, firstFailure: null }), problem };
  },

  async shrink(program, options) {
    return (await run(program, (builtIn) => module.shrink(builtIn, JSON.stringify(options)))).result;
  },

  async cluster(program, setup) {
    const call = (builtIn) => module.cluster(builtIn, JSON.stringify(setup));
    const { result, nodes, problem } = await run(program, call, { watches: true });
    const trace = result ?? { messages: [], states: [], replies: [] };
    // The sort is stable: states of the same moment stay in their order.
    const states = [...(nodes?.states ?? []), ...trace.states].sort((one, other) => one.at - other.at);
    return { ...trace, states, uncaught: nodes?.uncaught ?? [], problem };
  },

  /** Returns the broken laws of the program's function `merge`, or null if there is none that works. */
  async laws(program, domain) {
    try {
      return snapshot(observeMerge(await stageOf(program, LAWS_CLUSTER), domain).broken);
    } catch (error) {
      if (error instanceof WebAssembly.RuntimeError) throw error;
      return null;
    }
  },

  /** Checks the requirements of a task, and recognizes the node's techniques: see `requirements.js`. */
  async assess(program, task) {
    try {
      return assess(await stageOf(program, task.options), task);
    } catch (error) {
      if (!(error instanceof SceneError)) throw error;
      return { unmet: [error.message], techniques: [] };
    }
  },

  lesson: async (name, seeds) => JSON.parse(module.lesson(name, seeds)),
};
