// Compares the class Text with Yjs and Loro on recorded editing sessions:
//
//   npm run bench -- [--rounds 3] [--edits COUNT] [SESSION...]
//
// Times are CPU time, as medians of interleaved rounds. Each result is compared with the expected text.
// bench/README.md in the repository's root explains the rows.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setImmediate, setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { brotliCompressSync, gunzipSync } from "node:zlib";
import { buildSync } from "esbuild";
import { libraries } from "./libraries.js";

/** @import { Library, Patch } from "./libraries.js" */
/** @typedef {{ patches: Patch[], expected: string }} Session */

const PACKAGE = new URL("../../", import.meta.url);
const SESSIONS = ["automerge-paper", "rustcode", "sveltecomponent"];

/** The number of edits in an editor. Reading the whole text after every edit of a session would take minutes. */
const EDITOR_EDITS = 1000;

/** The key, title and unit of each row. */
const ROWS = /** @type {const} */ ([
  ["local", "local edits", "ms"],
  ["remote", "remote edits", "ms"],
  ["editorLocal", "local edits in an editor", "ms"],
  ["editorRemote", "remote edits in an editor", "ms"],
  ["save", "save", "ms"],
  ["load", "load, and read", "ms"],
  ["document", "document", "kB"],
  ["compact", "document, compact", "kB"],
  ["update", "an update", "bytes"],
]);

async function main() {
  const { values, positionals } = parseArgs({
    options: { rounds: { type: "string", default: "3" }, edits: { type: "string", default: "Infinity" } },
    allowPositionals: true,
  });
  const [rounds, edits] = [Number(values.rounds), Number(values.edits)];
  assert.ok(rounds >= 1 && edits >= 1, "--rounds and --edits take a number of at least 1");

  const names = Object.keys(libraries);
  const titles = ["session", "work", ...names, ...names.slice(1).map((name) => `factor, ${name}`)];
  console.log(`| ${titles.join(" | ")} |\n|${"---|".repeat(titles.length)}`);

  for (const name of positionals.length > 0 ? positionals : SESSIONS) await compare(name, readSession(name, edits), rounds);
  if (positionals.length === 0) compareDownloads();
}

/**
 * Reads a session, up to a number of edits.
 *
 * Its positions count code points. They equal those of JavaScript, because no recorded character has two UTF-16 units.
 *
 * @param {string} name
 * @param {number} edits
 * @returns {Session}
 */
function readSession(name, edits) {
  const file = new URL(`../crates/quipu-crdt/tests/traces/sequential/${name}.json.gz`, PACKAGE);
  /** @type {{ txns: { patches: Patch[] }[], endContent: string }} */
  const { txns, endContent } = JSON.parse(gunzipSync(readFileSync(file)).toString());
  const all = txns.flatMap(({ patches }) => patches);
  if (edits >= all.length) return { patches: all, expected: endContent };

  const patches = all.slice(0, edits);
  return { patches, expected: patches.reduce(applyPatch, "") };
}

/**
 * Prints the rows of one session.
 *
 * @param {string} name
 * @param {Session} session
 * @param {number} rounds
 */
async function compare(name, session, rounds) {
  /** @type {{ library: Library, results: Record<string, number>[] }[]} */
  const contestants = Object.values(libraries).map((library) => ({ library, results: [] }));
  for (let round = 0; round < rounds; round++) {
    for (const { library, results } of contestants) {
      results.push(await measure(library, session));
    }
  }

  for (const [key, title, unit] of ROWS) {
    const medians = contestants.map(({ results }) => median(results.map((result) => result[key])));
    printRow(name, title, unit, medians);
  }
}

/**
 * Measures one library once.
 *
 * @param {Library} library
 * @param {Session} session
 */
async function measure(library, { patches, expected }) {
  /** @type {Uint8Array[]} */
  const updates = [];
  const writer = library((update) => updates.push(update));
  const [reader, loaded] = [library(sendNothing), library(sendNothing)];

  const local = await cpuTime(() => patches.forEach(writer.edit));
  assert.equal(updates.length, patches.length);

  // Reading is timed too, because a library may defer work until then.
  const remote = await cpuTime(() => {
    updates.forEach(reader.receive);
    assert.equal(reader.value(), expected);
  });

  /** @type {Uint8Array} */
  let saved = new Uint8Array();
  const save = await cpuTime(() => (saved = writer.save()));
  const load = await cpuTime(() => {
    loaded.receive(saved);
    assert.equal(loaded.value(), expected);
  });

  const sizes = {
    document: saved.length / 1000,
    compact: writer.saveCompact().length / 1000,
    update: updates.reduce((sum, update) => sum + update.length, 0) / updates.length,
  };
  for (const replica of [writer, reader, loaded]) replica.free();

  return { local, remote, save, load, ...sizes, ...(await measureEditors(library, saved, patches.slice(0, EDITOR_EDITS))) };
}

/**
 * Opens a saved document in two editors, and measures edits in one and their arrival in the other.
 *
 * @param {Library} library
 * @param {Uint8Array} saved
 * @param {Patch[]} patches the first edits of a session, which are repeated in the middle of the document
 */
async function measureEditors(library, saved, patches) {
  /** @type {Uint8Array[]} */
  const updates = [];
  const [writer, reader] = [library((update) => updates.push(update)), library(sendNothing)];
  const screens = [writer, reader].map((replica) => {
    const screen = { value: "", firstLineEnd: 0 };
    replica.receive(saved);
    // The search makes the engine build the string, which it would otherwise keep in pieces.
    replica.openEditor((value) => Object.assign(screen, { value, firstLineEnd: value.indexOf("\n") }));
    return screen;
  });

  const start = writer.value();
  const shifted = patches.map(/** @returns {Patch} */ ([at, ...rest]) => [at + (start.length >> 1), ...rest]);
  const editorLocal = await cpuTime(() => shifted.forEach(writer.edit));
  const editorRemote = await cpuTime(() => updates.forEach(reader.receive));

  const expected = shifted.reduce(applyPatch, start);
  for (const screen of screens) assert.equal(screen.value, expected);
  for (const replica of [writer, reader]) replica.free();
  return { editorLocal, editorRemote };
}

/** Prints the size of the scripts and modules that a page loads for text. */
function compareDownloads() {
  printRow("", "download, minified and with Brotli", "kB", [
    downloadSize('export { Text } from "./text/web.js"', "dist/text/quipu_js_bg.wasm"),
    downloadSize('export { Doc, Text, applyUpdate, encodeStateAsUpdate } from "yjs"'),
    downloadSize('export { default, LoroDoc } from "loro-crdt/web"', "node_modules/loro-crdt/web/loro_wasm_bg.wasm"),
  ]);
}

/**
 * Returns the compressed size of a bundled script and its WebAssembly modules, in kB.
 *
 * @param {string} contents
 * @param {string[]} modules
 */
function downloadSize(contents, ...modules) {
  const stdin = { contents, resolveDir: fileURLToPath(PACKAGE) };
  const { outputFiles } = buildSync({ stdin, bundle: true, minify: true, format: "esm", write: false, external: ["*.wasm"] });
  const files = [outputFiles[0].contents, ...modules.map((path) => readFileSync(new URL(path, PACKAGE)))];
  return files.reduce((sum, file) => sum + brotliCompressSync(file).length, 0) / 1000;
}

/**
 * Returns the CPU time of `work` and of the tasks that it queues, in milliseconds.
 *
 * @param {() => void} work
 */
async function cpuTime(work) {
  // A collection leaves sweeping to other threads. The pause keeps that, and earlier finalizers, out of the result.
  globalThis.gc?.();
  await setTimeout(100);

  const before = process.cpuUsage();
  work();
  await setImmediate();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

/**
 * Prints a value of each library, and the factors. A factor is bold if Quipu loses.
 *
 * @param {string} session
 * @param {string} title
 * @param {string} unit
 * @param {number[]} values
 */
function printRow(session, title, unit, values) {
  const rounded = (/** @type {number} */ value, /** @type {number} */ digits) =>
    value.toLocaleString("en", { maximumSignificantDigits: digits });
  const amounts = values.map((value) => `${rounded(value, 3)} ${unit}`);

  const [ours, ...others] = values;
  const factors = others.map((theirs) => (theirs < ours ? `**${rounded(theirs / ours, 2)}**` : rounded(theirs / ours, 2)));
  console.log(`| ${[session, title, ...amounts, ...factors].join(" | ")} |`);
}

/** @type {(text: string, patch: Patch) => string} */
const applyPatch = (text, [at, removed, inserted]) => text.slice(0, at) + inserted + text.slice(at + removed);

/** @type {(numbers: number[]) => number} */
const median = (numbers) => numbers.sort((one, other) => one - other)[numbers.length >> 1];

const sendNothing = () => assert.fail("a replica has sent a received update back");

await main();
