// Checks that the committed page, which `quipu learn` embeds, is up to date:
// - It was built from the current sources in web/. `../inputs.mjs` lists them.
// - Its simulator gives the same results as the program `QUIPU` in a few runs. The simulator's Rust sources are checked only in
//   this way, because its bytes differ between compilers.
//
// `node tests/committed.mjs [FILE]` checks that page, or one from `node build.mjs FILE`. It needs neither packages nor a browser.

import { readFileSync } from "node:fs";
import { gunzipSync, inflateSync } from "node:zlib";

import { inputsMark } from "../inputs.mjs";
import { compare, quipu } from "./native.mjs";

const COMMITTED = new URL("../../crates/quipu/src/commands/learn/course.html.z", import.meta.url);
const CURE = "Build it with `cargo xtask web`, and commit course.html.z.";

const page = inflateSync(readFileSync(process.argv[2] ?? COMMITTED)).toString();
if (!page.includes(inputsMark())) {
  console.error(`The committed course was not built from the current sources in web/. ${CURE}`);
  process.exit(1);
}
// A missing program is not a fault of the page.
quipu();

const part = (id) => page.match(new RegExp(`<script id="${id}"[^>]*>([^]*?)</script>`))[1];

// The worker's script, with this process in place of a browser's worker.
let answer;
const self = { postMessage: (message) => answer(message) };
new Function("self", part("worker"))(self);
await self.onmessage({ data: { module: gunzipSync(Buffer.from(part("module"), "base64")) } });

const test = (...args) => new Promise((resolve, reject) => {
  answer = ({ result, error }) => (error === undefined ? resolve(result) : reject(new Error(error)));
  self.onmessage({ data: { call: "test", args } });
});

try {
  console.log(`the committed course has the current sources, and the results of the program in ${await compare(test)} runs`);
} catch (error) {
  console.error(`${error.message}\nThe simulator of the committed course differs from the program. ${CURE}`);
  process.exitCode = 1;
}
