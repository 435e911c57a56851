// Checks that the committed page, which `quipu learn` embeds, is up to date:
// - It was built from the current sources in web/. `../inputs.mjs` lists them.
// - Its simulator gives the same results as the program `QUIPU` in a few runs. The simulator's Rust sources are checked only in
//   this way, because its bytes differ between compilers.
//
// `node tests/committed.mjs` needs neither packages nor a browser.

import { inputsMark } from "../inputs.mjs";
import { readStored } from "../stored.mjs";
import { compare, quipu } from "./native.mjs";
import { startSimulator } from "./stored-simulator.mjs";

const CURE = "Build it with `cargo xtask web`, and commit crates/quipu/src/commands/learn/page.";

const page = readStored();
if (!page.includes(inputsMark())) {
  console.error(`The committed course was not built from the current sources in web/. ${CURE}`);
  process.exit(1);
}
// A missing program is not a fault of the page.
quipu();

const call = await startSimulator(page);
const test = (...args) => call("test", ...args);

try {
  console.log(`the committed course has the current sources, and the results of the program in ${await compare(test)} runs`);
} catch (error) {
  console.error(`${error.message}\nThe simulator of the committed course differs from the program. ${CURE}`);
  process.exitCode = 1;
}
