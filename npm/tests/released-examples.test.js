// The examples of each release's README still print what they printed then.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";
import { runExample } from "./examples.js";

const directory = new URL("../../tests/released-examples/", import.meta.url);
const examples = readdirSync(directory).flatMap((page) => {
  const blocks = readFileSync(new URL(page, directory), "utf8").matchAll(/^```js\n(.*?)^```\n\n```text\n(.*?)^```/gms);
  return [...blocks].map(([, code, output], index) => ({ name: `example ${index + 1} of ${page}`, code, output }));
});

test("the recorded examples are found", () => assert.ok(examples.length >= 8));

for (const { name, code, output } of examples) {
  test(name, () => assert.equal(runExample(code), output));
}
