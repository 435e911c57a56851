// Lists in documents, and the reuse of unchanged values.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Document } from "quipu-crdt";
import { generator } from "./random.js";

/** @typedef {Document<{ todos: { title: string, done?: boolean }[] }>} Todos */

/** Two replicas of the list a, b, c. */
function pair() {
  /** @type {Todos[]} */
  const [ada, bob] = [new Document("ada", 1), new Document("bob", 1)];
  bob.join(ada.set(["todos"], [{ title: "a" }, { title: "b" }, { title: "c" }]));
  return [ada, bob];
}

test("a deleted item stays away, and a moved one is there once with its id", () => {
  const [ada, bob] = pair();
  const [, b, c] = ada.ids(["todos"]);
  ada.deleteItem(["todos", 0]);
  ada.move(["todos", 1], 0);
  bob.set(["todos", 0, "done"], true);
  bob.move(["todos", 2], 0);

  ada.join(bob.encode());
  assert.deepEqual(ada.value.todos, [{ title: "c" }, { title: "b" }]);
  assert.deepEqual([ada.ids(["todos"]), ada.ids(["missing"])], [[c, b], []]);
});

test("unchanged items stay the same objects", () => {
  const [ada, bob] = pair();
  const before = ada.value.todos;
  const origins = () => ada.value.todos.map((todo) => before.indexOf(todo));

  ada.set(["todos", 0, "title"], "a");
  assert.equal(ada.value.todos, before);
  ada.join(bob.set(["todos", 1, "done"], true));
  assert.deepEqual(origins(), [0, -1, 2]);
  ada.move(["todos", 2], 0);
  assert.deepEqual(origins(), [2, 0, -1]);
  ada.set(["todos"], [{ title: "a" }, { title: "c" }]);
  assert.deepEqual(origins(), [0, 2]);
});

test("the cached value equals a full read after any changes, in any order of delivery", () => {
  const values = [1, "x", null, [], [1, 1, { a: 2 }], { a: [{ b: 1 }, 2], b: {} }];
  for (let seed = 1; seed <= 20; seed++) {
    const random = generator(seed);
    const replicas = [new Document("ada", 1), new Document("bob", 1)];
    const deltas = replicas.map((replica) => replica.set(["a"], values));

    for (let step = 0; step < 150; step++) {
      const here = replicas[random(2)];
      const path = [["a"], ["a", random(3)], ["a", random(3)], ["a", random(6), "a"], ["b"]][random(5)];
      const value = values[random(values.length)];
      const changes = [
        () => here.set(path, value),
        () => here.setTimed(path, value, random(5)),
        () => here.ensure(path, value),
        () => here.insert(path, value),
        () => here.move(path, random(3)),
        () => here.deleteItem(path),
        () => here.setCounter(path),
        () => here.increment(path),
      ];
      try {
        deltas.push(changes[random(changes.length)]());
      } catch (error) {
        assert.match(String(error), /path|counter/);
      }
      here.join(deltas[random(deltas.length)]);
      assert.deepEqual(here.value, here.get([]), `seed ${seed}`);
    }
  }
});

test("the newest of concurrent timed values is shown", () => {
  const [ada, bob] = pair();
  ada.setTimed(["todos", 0, "title"], "z");
  ada.join(bob.setTimed(["todos", 0, "title"], "m", 1000));
  assert.equal(ada.value.todos[0].title, "z");
  assert.deepEqual(ada.conflicts(["todos", 0, "title"]), ["z", "m"]);
});

test("a default list counts once, and its virtual writers are not offered to `forget`", () => {
  const [ada, bob] = [new Document("ada", 1), new Document("bob", 1)];
  for (const document of [ada, bob]) document.ensure([], { folders: ["Inbox", "Spam"] });
  ada.deleteItem(["folders", 1]);
  ada.join(bob.encode());
  assert.deepEqual([ada.value, ada.writers.map(({ id }) => id)], [{ folders: ["Inbox"] }, [ada.id]]);
});
