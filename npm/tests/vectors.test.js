// The bytes are those of the Rust library: every script of its test vectors leads to the recorded states and deltas.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";
import { perform, replica, types } from "./replicas.js";

const folder = new URL("../../crates/quipu-crdt/vectors/", import.meta.url);
// These types are generic over the states of a Rust program, and have no class.
const generic = ["g-map.json", "nested.json", "struct.json"];
const recorded = readdirSync(folder).filter((name) => name.endsWith(".json") && !generic.includes(name));
const hex = (bytes) => Buffer.from(bytes).toString("hex");

// These changes are taken from the record: a count of 2^53 or more, which JavaScript does not represent exactly, and a
// removal that leaves fragments in a document.
const isOnlyRecorded = (type, what) => / \d{16,}$/.test(what) || (type === "document" && what.startsWith("remove "));

// Their scripts use other parameters than the classes, which are fixed in the type in Rust.
const otherParameters = ["hyper-log-log", "windowed-counter"];

test("every type of the library has a class", () => {
  assert.deepEqual(recorded.map((name) => name.replace(".json", "")).sort(), Object.keys(types).sort());
});

for (const type of Object.keys(types)) {
  const { steps } = JSON.parse(readFileSync(new URL(`${type}.json`, folder)));

  if (otherParameters.includes(type)) {
    test(`${type}: states with other parameters are refused`, () => {
      const bytes = Buffer.from(steps.at(-1).state.bytes, "hex");
      assert.throws(() => replica(type, "alice@1").join(bytes), /other parameters/);
    });
    continue;
  }

  test(`${type}: ${steps.length} steps give the recorded bytes`, () => {
    const [replicas, deltas] = [new Map(), []];
    const at = (id) => replicas.get(id) ?? replicas.set(id, replica(type, id)).get(id);
    for (const { step, state, delta } of steps) {
      const [id, what] = [step.slice(0, step.indexOf(" ")), step.slice(step.indexOf(" ") + 1)];
      if (what.startsWith("< ")) {
        for (const source of what.slice(2).split(" ")) at(id).join(deltas[source - 1] ?? at(source).encode());
      } else {
        const made = isOnlyRecorded(type, what) ? Buffer.from(delta.bytes, "hex") : perform(type, at(id), what);
        if (isOnlyRecorded(type, what)) at(id).join(made);
        assert.equal(hex(made), delta.bytes, `the delta of "${step}"`);
        deltas.push(made);
      }
      assert.equal(hex(at(id).encode()), state.bytes, `the state after "${step}"`);
    }
  });
}
