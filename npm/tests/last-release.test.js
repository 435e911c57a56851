// The examples in the README of the last release still print what they printed then.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runExample } from "./examples.js";

const page = readFileSync(new URL("../../tests/last-release/javascript.txt", import.meta.url), "utf8");
const examples = [...page.matchAll(/^```js\n(.*?)^```\n\n```text\n(.*?)^```/gms)];

test("the examples are found", () => assert.ok(examples.length >= 8));

for (const [index, [, code, output]] of examples.entries()) {
  test(`example ${index + 1} prints its recorded output`, () => assert.equal(runExample(code), output));
}
