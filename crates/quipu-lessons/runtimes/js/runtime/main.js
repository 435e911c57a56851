#!/usr/bin/env node
// Starts the function `node` of `../node.js`. That file is a plain script, as in the browser; it may use `require`.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";

import { serve } from "./stdio.js";

const filename = fileURLToPath(new URL("../node.js", import.meta.url));
const source = `${readFileSync(filename, "utf8")}\n;return typeof node === "function" ? node : undefined;`;

serve(() => {
  /** @type {Function | undefined} */
  const node = compileFunction(source, ["require"], { filename })(createRequire(filename));
  if (node) return node;
  console.error("node.js has no function `node(event, cx)`.");
  return process.exit(1);
});
