// A caller may modify a value. That changes neither the replica nor its next value.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Document, OrSet, Parts } from "quipu-crdt";
import { commands, perform, replica, types } from "./replicas.js";

/** @type {((container: any) => unknown)[]} */
const modifications = [
  (container) => container.reverse?.(),
  (container) => (container[container.length ?? "added"] = 1),
  (container) => Object.keys(container).forEach((key) => (container[key] = null)),
  (container) => delete container[Object.keys(container)[0]],
];

/** @type {(value: any) => object[]} */
const containersOf = (value) => (Object(value) === value ? [value, ...Object.values(value).flatMap(containersOf)] : []);

/** @param {{ value: unknown }} source */
function assertIsProtected(source) {
  const expected = structuredClone(source.value);
  for (const modify of modifications) {
    for (const index of containersOf(expected).keys()) {
      modify(containersOf(source.value)[index]);
      assert.deepEqual(source.value, expected);
      assert.equal(source.value, source.value);
    }
  }
}

for (const type of Object.keys(types)) {
  test(`${type}: a modified value does not persist`, () => {
    const here = replica(type, "alice@1");
    for (const command of commands[type].slice(0, 4)) {
      try {
        perform(type, here, command);
      } catch (error) {
        assert.ok(error instanceof Error); // refused, such as a sale without rights
      }
      assertIsProtected(here);
    }
  });
}

test("a modified value of named parts does not persist", () => {
  const parts = new Parts({ tags: OrSet });
  for (const tag of ["a", "b"]) parts.tags.add(tag);
  assertIsProtected(parts);
});

test("a list that was reversed in place stays reversed for its caller, and can be saved", () => {
  /** @type {Document<{ todos: { title: string }[], owner: string }>} */
  const document = new Document();
  document.set(["todos"], [{ title: "a" }, { title: "b" }]);
  const reversed = document.value.todos.reverse();
  document.set(["owner"], "ada");
  assert.equal(document.value.todos[0], reversed[1]);

  document.set(["todos"], reversed);
  assert.deepEqual(document.value.todos, [{ title: "b" }, { title: "a" }]);
});

test("a loop that reads a large value in each round does not compare it each time", async () => {
  /** @type {Document<{ numbers: number[] }>} */
  const document = new Document();
  document.set(["numbers"], [...Array(5000).keys()]);

  let comparisons = 0;
  const first = () => {
    comparisons++;
    return 0;
  };
  Object.defineProperty(document.value.numbers, 0, { get: first });
  for (let index = 1; index < 5000; index++) assert.equal(document.value.numbers[index], index);
  assert.ok(comparisons < 100, `${comparisons} comparisons`);

  document.value.numbers.pop();
  await Promise.resolve();
  assert.equal(document.value.numbers.length, 5000);
});
