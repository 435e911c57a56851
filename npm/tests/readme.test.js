// The examples of README.md run as they stand there.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";

const readme = readFileSync(new URL("../README.md", import.meta.url), "utf8");
const examples = [...readme.matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code);
const outputs = [/^(\[ \{ product: 'milk', quantity: 1, notes: \[\] \} \]\s*){2}$/, /^true\n$/, /^\{ title: 'Shopping', body: '', likes: 1 \}\n$/, /^false\n$/,
  /^\{ folders: \[ 'Inbox' \], name: 'Ada', notify: true \}\n$/,
  /^\[ \{ title: 'call' \}, \{ title: 'pay' \} \]\n$/, /^\[\]\n$/, /^\[\]\n$/];

test("the README has as many examples as are expected here", () => assert.equal(examples.length, outputs.length));

for (const [index, code] of examples.entries()) {
  test(`example ${index + 1} prints what its comment says`, () => {
    const options = { cwd: new URL("..", import.meta.url), encoding: "utf8" };
    assert.match(execFileSync(process.execPath, ["--input-type=module", "--eval", code], options), outputs[index]);
  });
}
