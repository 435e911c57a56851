// Runs learners' nodes in Python, with Pyodide. `sandbox.py` is the other side.

import { MemoryLimit, closePython } from "./guard.js";
import { generator } from "../../crates/quipu-lessons/runtimes/js/runtime/random.js";
import { SourceError } from "./rewrite.js";
import nodeRuntime from "../../crates/quipu-lessons/runtimes/python/runtime/member.py";
import sandbox from "./sandbox.py";

const VERSION = "0.28.3";
const PUBLIC = `https://cdn.jsdelivr.net/pyodide/v${VERSION}/full/`;

/** Loads Pyodide from the page itself, from the folder `pyodide` beside it, or else from its public address. */
async function loadFromPage(settings) {
  if (self.pyodideFiles?.size > 0) return loadEmbedded(self.pyodideFiles, settings);
  for (const folder of [new URL("pyodide/", self.pageAddress).href, PUBLIC]) {
    try {
      importScripts(`${folder}pyodide.js`);
      return await self.loadPyodide({ indexURL: folder, ...settings });
    } catch {
      if (folder === PUBLIC) throw new SourceError(UNAVAILABLE, null);
    }
  }
}

/** Loads Pyodide from blobs by name. It fetches all files but its scripts, so they replace the network meanwhile. */
async function loadEmbedded(files, settings) {
  const { fetch } = self;
  self.fetch = async (address) => new Response(files.get(String(address).split("/").at(-1)));
  try {
    importScripts(...["pyodide.asm.js", "pyodide.js"].map((name) => URL.createObjectURL(files.get(name))));
    return await self.loadPyodide({ indexURL: PUBLIC, ...settings });
  } finally {
    self.fetch = fetch;
  }
}

const UNAVAILABLE = "Python needs Pyodide, which could not be loaded. Connect to the internet. " +
  "To use Python without a network from then on, run `quipu learn --offline-python` once, and then `quipu learn --open`.";

/** Sets of text have the same order in every run. */
const SETTINGS = { env: { PYTHONHASHSEED: "0" } };

let python;

/** Starts Python, once. `load` returns Pyodide for some settings. */
export function start(load = loadFromPage) {
  python ??= load(SETTINGS).then((pyodide) => {
    pyodide.globals.set("runtime", nodeRuntime);
    pyodide.runPython(sandbox);
    closePython();
    const [Sandbox, attempt, state] = ["Sandbox", "attempt", "state"].map((name) => pyodide.globals.get(name));
    return { Sandbox, attempt, state };
  });
  // The next attempt may find a network.
  python.catch(() => (python = undefined));
  return python;
}

/** Compiles a source. */
export async function program(source) {
  return new Program(await start(), source);
}

class Program {
  constructor(python, source) {
    this.python = python;
    this.sandbox = attempt(python, python.Sandbox, source);
  }

  member(host, identity) {
    return new Member(this, host, identity);
  }
}

/** Calls a function of Python. Its errors name a line of the learner's source. */
function attempt(python, call, ...args) {
  const outcome = python.attempt(call, ...args);
  const [result, problem] = outcome;
  outcome.destroy();
  if (problem === undefined) return result;
  const [message, line] = JSON.parse(problem);
  throw message === null ? new MemoryLimit(line) : new SourceError(message, line);
}

/** One node; it has the methods of `Member` in `member.js`. */
class Member {
  now = 0;
  #isRunning = true;
  #program;
  #member;

  constructor(program, host, { me, nodes, seed }) {
    // The garbage collector runs the `finally` blocks of stopped nodes, at any time. They must have no effect.
    const during = (effect) => (...args) => (this.#isRunning ? effect(...args) : 0);
    const texts = {
      log: during(host.log),
      timer: during(host.timer),
      send: during((to, body) => host.send(to, JSON.parse(body))),
      reply: during((request, body) => host.reply(request, JSON.parse(body))),
      ask: during((service, body) => host.ask(service, JSON.parse(body))),
      persist: during((value) => host.persist(JSON.parse(value))),
      uncaught: (call, code, message, line) => host.uncaught({ call, code, message, line: line ?? null }),
    };
    this.me = me;
    this.#program = program;
    this.#member = attempt(program.python, program.sandbox.start, texts, me, nodes, generator(seed), seed);
    this.#isRunning = false;
  }

  start(now, recovered) {
    this.#step("start", now, recovered);
  }

  request(now, number, body) {
    this.#step("request", now, number, body);
  }

  peer(now, from, body) {
    this.#step("peer", now, from, body);
  }

  timer(now, number) {
    this.#step("timer", now, number);
  }

  answer(now, question, error, value) {
    this.#step("answer", now, question, error, value ?? null);
  }

  state() {
    return JSON.parse(this.#program.python.state(this.#member));
  }

  #step(method, now, ...args) {
    this.now = now;
    const texts = args.map((value) => JSON.stringify(value));
    this.#isRunning = true;
    try {
      attempt(this.#program.python, this.#program.sandbox.step, this.#member, method, now, ...texts);
    } finally {
      this.#isRunning = false;
    }
  }
}
