// The engine's calls in Node, without workers.

import { existsSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { loadPyodide } from "pyodide";

import { bundle, stdio } from "../build.mjs";

const path = (name) => fileURLToPath(new URL(name, import.meta.url));

/** Bundles a module of the engine and imports it. */
async function load(entry) {
  const { script } = await bundle(entry, { format: "esm", platform: "node", plugins: [stdio] });
  return import(`data:text/javascript;base64,${Buffer.from(script).toString("base64")}`);
}

if (!existsSync(path("../module"))) throw new Error("The simulator is not built in web/module. Build it with: cargo xtask web");
const simulator = await load("engine/simulator.js");
simulator.load(readFileSync(path("../module/quipu_web_bg.wasm")));

export const { calls } = simulator;
export const { download } = await load("engine/download.js");

/** Starts Python from the package in `node_modules`. */
export const startPython = () => simulator.startPython(loadPyodide);
