// The examples of README.md run as they stand there.
import assert from "node:assert/strict";
import { test } from "node:test";
import { examplesIn, runExample } from "./examples.js";

const examples = examplesIn("npm/README.md");
const outputs = [/^(\[ \{ product: 'milk', quantity: 1, notes: \[\] \} \]\s*){2}$/, /^true\n$/, /^\{ title: 'Shopping', body: '', likes: 1 \}\n$/, /^false\n$/,
  /^\{ folders: \[ 'Inbox' \], name: 'Ada', notify: true \}\n$/,
  /^\[ \{ title: 'call' \}, \{ title: 'pay' \} \]\n$/, /^\[\]\n$/, /^\[\]\n$/];

test("the README has as many examples as are expected here", () => assert.equal(examples.length, outputs.length));

for (const [index, code] of examples.entries()) {
  test(`example ${index + 1} prints what its comment says`, () => {
    assert.match(runExample(code), outputs[index]);
  });
}
