// Checks that the committed page, which `quipu learn` embeds, is up to date:
// - It was built from the current sources in web/. `../inputs.mjs` lists them.
// - Its simulator gives the same results as the program `QUIPU` in a few runs. The simulator's Rust sources are checked only in
//   this way, because its bytes differ between compilers.
//
// `node tests/committed.mjs` needs neither packages nor a browser.

import { gunzipSync } from "node:zlib";

import { inputsMark } from "../inputs.mjs";
import { part, readStored } from "../stored.mjs";
import { compare, quipu } from "./native.mjs";

const CURE = "Build it with `cargo xtask web`, and commit crates/quipu/src/commands/learn/page.";

const page = readStored();
if (!page.includes(inputsMark())) {
  console.error(`The committed course was not built from the current sources in web/. ${CURE}`);
  process.exit(1);
}
// A missing program is not a fault of the page.
quipu();

// The worker's script, with this process in place of a browser's worker.
let answer;
const self = { postMessage: (message) => answer(message) };
new Function("self", part(page, "worker"))(self);
await self.onmessage({ data: { module: gunzipSync(Buffer.from(part(page, "module"), "base64")) } });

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
