// Compiles a learner's source for the simulator.
//
// Equal events give equal effects: the source sees virtual time and seeded randomness, and no network.

import * as coroutines from "./coroutines.js";
import { GLOBAL_NAMES, globalsOf } from "./globals.js";
import { MemoryLimit, allocate, closeWorker, countingConstructors, foreignNames, isOfLanguage, sized } from "./guard.js";
import { CLASSES, Member } from "../../crates/quipu-lessons/runtimes/js/runtime/member.js";
import { line as shown } from "../../crates/quipu-lessons/runtimes/js/runtime/plain.js";
import { SourceError, rewrite } from "./rewrite.js";
import { Task, awaited } from "../../crates/quipu-lessons/runtimes/js/runtime/task.js";

const FILE = "your-node.js";

class EndlessLoop extends Error {}

/**
 * A compiled source. Each start of a node evaluates it anew, so variables outside the function belong to one node.
 * @throws {SourceError}
 */
export class Program {
  #evaluate;

  constructor(source) {
    closeWorker([...CLASSES, ...Object.values(SHARED)]);
    const { code, runtime, assigned } = rewrite(source);
    // An undeclared variable becomes a parameter, so that each node has its own.
    const undeclared = assigned.filter((name) => !isOfLanguage(name));
    const names = new Set([runtime, ...GLOBAL_NAMES, ...Object.keys(SHARED), ...foreignNames(), ...undeclared]);
    // A function of its own, so that the source may use the names of its parameters.
    const text = `"use strict";return (function () {${code}\n;return ${RESULT};})();`;
    try {
      this.#evaluate = new Function(...names, `${text}\n//# sourceURL=${FILE}`);
    } catch (error) {
      throw new SourceError(`Syntax error: ${error.message}.`, null);
    }
  }

  /** Creates a node. */
  member(host, identity) {
    return new Member(this, host, identity);
  }

  /** Evaluates the source for one node and returns its function. */
  node(member) {
    const round = (line) => {
      allocate(1);
      if (--member.rounds < 0) throw new EndlessLoop(`The loop in line ${line} takes too long. Does it end? One event may cause a million rounds of loops.`, { cause: line });
    };
    const node = this.#evaluate({ ...coroutines, awaited, sized, round }, ...globalsOf(member), ...Object.values(SHARED));
    if (!node) throw new SourceError("The source has no function `node(event, cx)`.", null);
    return node;
  }
}

const refusal = (text) => () => {
  throw new Error(text);
};
const NO_NETWORK = refusal("A node talks to others with `cx.send` only.");

/** The value that the evaluated source returns. */
const RESULT = "typeof node === \"function\" ? node : undefined";

/** The globals that are the same for all nodes. Those that would leave the simulation throw an explanation. */
const SHARED = {
  ...countingConstructors(),
  Promise: Task,
  requestAnimationFrame: refusal("A node has no screen. Use `cx.after(ms, name)` or `await cx.sleep(ms)`."),
  fetch: NO_NETWORK,
  XMLHttpRequest: NO_NETWORK,
  WebSocket: NO_NETWORK,
  postMessage: NO_NETWORK,
  importScripts: NO_NETWORK,
  require: refusal("A node has no modules. Everything that it needs is in `cx`."),
};

/**
 * Describes an error for the learner.
 * @returns {{ line: number | null, message: string, node: string | null, isMemory?: true }}
 */
export function problemOf(error, node) {
  if (error instanceof SourceError) return { line: error.line, message: error.message, node };
  if (error instanceof EndlessLoop) return { line: error.cause, message: error.message, node };
  const frame = String(error?.stack ?? "").match(new RegExp(`${FILE.replace(".", "\\.")}:(\\d+)`));
  const line = frame ? Number(frame[1]) - HEADER_LINES : null;
  if (error instanceof MemoryLimit) return { line: error.line ?? line, message: error.message, node, isMemory: true };
  const message = error instanceof Error ? `${error.name === "Error" ? "" : `${error.name}: `}${error.message}` : `thrown: ${shown([error])}`;
  return { line, message, node };
}

/** The lines that the browser's `Function` puts before a body. */
const HEADER_LINES = (() => {
  try {
    new Function(`throw new Error()\n//# sourceURL=${FILE}`)();
  } catch (error) {
    return Number(error.stack.match(/your-node\.js:(\d+)/)?.[1] ?? 1) - 1;
  }
})();
