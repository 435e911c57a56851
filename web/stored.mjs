// @ts-check
// The form in which the page is committed, and embedded in `quipu`. Needs no packages.
//
// Git stores the difference between two versions of a file, but a compressed file differs everywhere after any change. So the page
// is plain text, and the simulator, which is most of its size, is an uncompressed file of its own. The build of `quipu` compresses it.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";

import { simulatorDigest } from "./inputs.mjs";

const DIRECTORY = new URL("../crates/quipu/src/commands/learn/page/", import.meta.url);
const [PAGE, MODULE, DIGEST] = ["index.html.in", "simulator.wasm", "simulator.sha256"];

/**
 * Returns the content of a script element of a page.
 * @param {string} page
 * @param {string} id
 */
export const part = (page, id) => page.match(new RegExp(`<script id="${id}"[^>]*>([^]*?)</script>`))?.[1] ?? "";

/**
 * Returns a WebAssembly module in the form that it has in a page: compressed, and in base64.
 * @param {Uint8Array} module
 */
export const packed = (module) => gzipSync(module).toString("base64");

/** @type {(page: string, module: string) => string} */
const withModule = (page, module) => page.replace(/(<script id="module"[^>]*>)[^<]*/, (_, tag) => tag + module);

/** Returns the whole page, as `quipu learn` writes it. */
export function readStored(directory = DIRECTORY) {
  return withModule(readFileSync(new URL(PAGE, directory), "utf8"), packed(readFileSync(new URL(MODULE, directory))));
}

/**
 * Stores a page. The stored simulator stays if it has the same sources, because each compiler makes other bytes of them.
 * @param {string} page
 */
export function store(page, directory = DIRECTORY, digest = simulatorDigest()) {
  const [text, module, sources] = [PAGE, MODULE, DIGEST].map((name) => new URL(name, directory));
  writeFileSync(text, withModule(page, ""));
  if (existsSync(module) && existsSync(sources) && readFileSync(sources, "utf8").trim() === digest) return;

  writeFileSync(module, gunzipSync(Buffer.from(part(page, "module"), "base64")));
  writeFileSync(sources, `${digest}\n`);
}
