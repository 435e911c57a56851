// The calls that a worker runs: tests of one node in Quipu's simulator.

import * as module from "../module/quipu_web.js";
import { attribute } from "./attribution.js";
import { byHand } from "./manual/by-hand.js";
import { reenact } from "./manual/reenact.js";
import { Nodes } from "./nodes.js";
import * as python from "./python.js";
import { Program, problemOf } from "./runtime.js";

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

/** Plays the scripted scenes of a task with `check`, a function of the module. */
async function scenes(program, check, { options, requires, merges, trials }, isTrusted = false) {
  const task = JSON.stringify({ options, requires, merges, trials });
  const { result, problem } = await run(program, () => check(task), { forgets: true, isTrusted });
  return result ?? { unmet: [problem.message], techniques: [], table: null, scenes: 0 };
}

const NOTHING = { valid: false, verdict: "The node does not run.", late: null, summary: [], results: {}, story: [], page: "" };

/** The requests that nodes did not serve often enough: see `--node-availability`. */
function served(results) {
  const { required = null, unserved = [] } = results?.["node-availability"] ?? {};
  return { required, refused: unserved };
}

/** Adds the seeds of the nodes to a failing run, so that it can be reenacted. */
const withSeeds = (failure, nodes) => (failure ? { ...failure, seeds: Array.from(nodes?.seeds ?? [], (seed) => seed ?? 0) } : null);

export const calls = {
  async test(program, options, labels = {}) {
    const call = (builtIn) => module.test(builtIn, JSON.stringify(options), JSON.stringify(labels));
    const { result, nodes, problem } = await run(program, call);
    const { console = [], uncaught = [], replies } = nodes ?? {};
    return { ...(problem ? NOTHING : result), ...served(result?.results), console, uncaught, replies: replies && [...replies], problem };
  },

  async explore(program, options, seeds, mayBeSlow = true) {
    const { result, problem } = await run(program, (builtIn) => module.explore(builtIn, JSON.stringify(options), seeds, mayBeSlow));
    return { ...(result ?? { done: 0, failed: 0, unanswered: 0, firstFailure: null, late: 0, firstWrong: null }), problem };
  },

  async shrink(program, options) {
    const { result, nodes } = await run(program, (builtIn) => module.shrink(builtIn, JSON.stringify(options)));
    return withSeeds(result, nodes);
  },

  async replay(program, options, replay) {
    const { result, nodes, problem } = await run(program, () => module.replay(JSON.stringify(options), replay));
    return { messages: result ?? [], console: nodes?.console ?? [], problem };
  },

  async cluster(program, setup) {
    const call = (builtIn) => module.cluster(builtIn, JSON.stringify(setup));
    const { result, nodes, problem } = await run(program, call, { watches: true });
    const trace = result ?? { messages: [], states: [], replies: [] };
    attribute(trace.messages, nodes?.asks ?? []);
    // The sort is stable: states of the same moment stay in their order.
    const states = [...(nodes?.states ?? []), ...trace.states].sort((one, other) => one.at - other.at);
    return { ...trace, states, steps: nodes?.steps ?? [], uncaught: nodes?.uncaught ?? [], problem };
  },

  byHand: async (program, scene, moves) => byHand(await compile(program), scene, moves),

  async reenact(program, failure) {
    try {
      return reenact(await compile(program), failure);
    } catch {
      // The run may end in an error of the node, which its story reports.
      return null;
    }
  },

  async search(program, { options, requires }) {
    const { result, nodes, problem } = await run(program, () => module.search(JSON.stringify({ options, requires })));
    const [failure, deferred] = [withSeeds(result?.failure, nodes), withSeeds(result?.deferred, nodes)];
    return { coverage: [], ...result, failure, deferred, problem: result ? null : problem };
  },

  assess: (program, task) => scenes(program, module.assess, task, true),

  examine: (program, task) => scenes(program, module.examine, task),

  conditions: async (options) => module.conditions(JSON.stringify(options)),

  lesson: async (name, seeds) => JSON.parse(module.lesson(name, seeds)),
};
