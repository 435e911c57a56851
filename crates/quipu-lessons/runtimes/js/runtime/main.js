#!/usr/bin/env node
// Starts the function `node` of `../node.js`. That file is a plain script, as in the browser; it may use `require`.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";

import { CLASSES } from "./member.js";
import { serve } from "./stdio.js";
import { Task } from "./task.js";

const filename = fileURLToPath(new URL("../node.js", import.meta.url));
const source = `${readFileSync(filename, "utf8")}\n;return typeof node === "function" ? node : undefined;`;
const program = compileFunction(source, ["require"], { filename });

/**
 * Formats a stack with only the learner's own lines, if it has any.
 * @param {Error} error
 * @param {NodeJS.CallSite[]} frames
 */
function shortStack(error, frames) {
  const own = frames.filter((frame) => frame.getFileName() === filename);
  return [error, ...(own.length > 0 ? own : frames)].join("\n    at ");
}

function load() {
  Error.prepareStackTrace = shortStack;
  /** @type {Function | undefined} */
  const node = program(createRequire(filename));
  if (node) return node;
  console.error("node.js has no function `node(event, cx)`.");
  return process.exit(1);
}

// In virtual time, the lines above run once for many nodes. Quipu undoes a node's changes to the listed objects.
Reflect.get(process, "quipuOnNextNode")?.(() => serve(load), [program, Task, ...CLASSES]);
serve(load);
