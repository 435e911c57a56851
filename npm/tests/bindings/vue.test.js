// The classes inside Vue's proxies.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cart, Document, Parts, PnCounter, Text } from "quipu-crdt";
import { computed, isProxy, reactive, readonly, ref } from "vue";
import { core } from "../../lib/replica.js";

const wrappers = {
  ref: (object) => ref(object).value,
  reactive: (object) => reactive({ object }).object,
  readonly: (object) => readonly(reactive(object)),
};

for (const [name, wrap] of Object.entries(wrappers)) {
  test(`${name} sees changes that bypass it, such as those from a server`, (t) => {
    const warn = t.mock.method(console, "warn");
    const [cart, text, note] = [new Cart(), new Text(), new Parts({ title: Text, likes: PnCounter })];
    const reads = [
      () => wrap(cart).value.length,
      () => wrap(cart).quantity("milk"),
      () => wrap(text).value,
      () => wrap(note).value.title,
      () => wrap(note).canUndo,
      () => wrap(note).likes.value,
    ].map((read) => computed(read));
    const values = () => reads.map((read) => read.value);
    assert.deepEqual(values(), [0, 0, "", "", false, 0]);

    cart.join(new Cart().add("milk", 2));
    text.join(new Text().insert(0, "tea"));
    note.title.insert(0, "Trip");
    note.likes.add(3);
    assert.deepEqual(values(), [1, 2, "tea", "Trip", true, 3]);
    assert.equal(warn.mock.callCount(), 0);
  });
}

test("edits, undo and listeners work through a proxy", () => {
  const shape = { title: Text, body: Text };
  const [note, copy] = [reactive(new Parts(shape)), reactive(new Parts(shape))];
  const stop = note.observe(({ delta }) => copy.join(delta));
  const shown = computed(() => copy.body.value);

  note.title.insert(0, "Trip");
  note.body.edit(reactive([{ from: 0, insert: "a map" }]));
  assert.equal(shown.value, "a map");
  note.undo();
  assert.deepEqual({ ...copy.value }, { title: "Trip", body: "" });

  stop();
  note.body.redo();
  assert.deepEqual([note.body.value, shown.value], ["a map", ""]);
});

test("a value that was read through a proxy can be written back, and keeps its counters", () => {
  const document = reactive(new Document());
  document.set(["post"], reactive({ title: "a", tags: ["x"] }));
  document.setCounter(["post", "likes"], 1);
  document.set(reactive(["post"]), { ...document.value.post, title: "b" });
  document.set(["copy"], document.value.post);
  document.set(["other"], reactive(document.get(["post"])));
  for (const name of ["post", "copy", "other"]) document.increment([name, "likes"], 1);
  assert.deepEqual(document.get(["copy"]), { likes: 2, tags: ["x"], title: "b" });
});

test("no proxy gets into the values or the glue", () => {
  const cart = new Cart();
  for (const product of ["milk", "tea"]) {
    reactive(cart).add(product);
    assert.ok(reactive(cart).value.length > 0);
  }
  assert.deepEqual(cart.value.map(isProxy), [false, false]);
  assert.equal(isProxy(reactive(cart)[core]), false, "free() would not cancel the finalizer");
});
