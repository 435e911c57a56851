// Listeners, unchanged values, gaps, and states of named parts.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { AmountCounter, Cart, Document, GCounter, OrSet, Parts, PnCounter, Text } from "quipu-crdt";

test("a listener gets the value and the change until it is removed", () => {
  const [here, there, calls] = [new OrSet(), new OrSet(), []];
  const { subscribe } = here;
  const stop = subscribe((value, change) => calls.push([value, change]));
  const [local, remote] = [here.add("milk"), there.add("tea")];
  here.delete("absent");
  here.join(remote, "server");
  here.join(remote);
  stop();
  here.clear();
  assert.deepEqual(calls, [
    [["milk"], { delta: local, local: true, origin: undefined }],
    [["milk", "tea"], { delta: remote, local: false, origin: "server" }],
  ]);
});

test("a change that a listener makes reaches all listeners after the one that caused it", () => {
  const [text, inserted] = [new Text(), []];
  text.observe(({ changes }) => changes[0].insert === "(" && text.insert(1, ")"));
  text.observe(({ changes }) => inserted.push(changes[0].insert));
  text.insert(0, "(");
  assert.deepEqual(inserted, ["(", ")"]);
});

test("an exception in a listener is reported, and stops neither the change nor other listeners", () => {
  const code = `import { GCounter } from "quipu-crdt";
    const counter = new GCounter();
    counter.subscribe(() => { throw new Error("broken view"); });
    counter.subscribe((value) => console.log(value));
    console.log(counter.increment().length > 0);`;
  const options = { cwd: new URL("..", import.meta.url), encoding: "utf8" };
  const { stdout, stderr } = spawnSync(process.execPath, ["--input-type=module", "--eval", code], options);
  assert.deepEqual([stdout, stderr.includes("Error: broken view")], ["1\ntrue\n", true]);
});

test("unchanged children keep their identity, also where their index changes", () => {
  const document = new Document();
  document.set(["owner"], { name: "ada" });
  document.set(["cards"], [{ title: "a" }, { title: "b", tags: ["x"] }, { title: "c" }]);
  const first = document.value;
  document.set(["cards", 1, "title"], "B");
  const second = document.value;
  assert.ok(second.owner === first.owner && second.cards[0] === first.cards[0] && second.cards[1].tags === first.cards[1].tags);
  assert.deepEqual([first.cards[1].title, second.cards[1].title], ["b", "B"]);
  document.insert(["cards", 0], { title: "new" });
  assert.ok(document.value.cards.slice(1).every((card, index) => card === second.cards[index]));
});

test("a replica works behind a proxy and as a base class, and can be disposed of", () => {
  class Basket extends Cart {}
  const cart = new Proxy(new Basket(), {});
  cart.add("milk");
  assert.ok(cart instanceof Basket && cart.value.length === 1 && Text.load(new Text().save()) instanceof Text);
  cart[Symbol.dispose]();
  assert.throws(() => cart.add("tea"), /null pointer/);
});

test("an early delta leaves a gap", () => {
  for (const [Type, change] of [[Text, (text, letter) => text.insert(text.length, letter)], [Cart, (cart, letter) => cart.add(letter)]]) {
    const [here, there] = [new Type(), new Type()];
    const [first, , third] = [..."abc"].map((letter) => change(there, letter));
    assert.deepEqual([here.join(first), here.hasGaps, here.join(third), here.hasGaps], [true, false, true, true]);
    here.join(there.since(here.version()));
    assert.equal(here.hasGaps, false);
  }
});

const shape = { title: Text, body: Text, likes: PnCounter, sum: () => new AmountCounter("a", "EUR", 2) };

test("named parts synchronize as one state", () => {
  const [here, there, later] = [new Parts(shape), new Parts(shape), new Parts(shape)];
  here.observe(({ delta }) => there.join(delta));
  here.title.insert(0, "Tea");
  here.likes.add(2);
  here.sum.add(150n);
  const seen = [];
  later.subscribe((value) => seen.push(value));
  later.likes.subscribe(() => seen.push(later.title.value));
  assert.deepEqual([later.join(there.since(later.version())), later.join(here.encode())], [true, false]);
  assert.deepEqual(seen, ["Tea", { title: "Tea", body: "", likes: 2, sum: 150n }]);
  assert.equal(later.value, seen[1]);
  assert.deepEqual(later.encode(), here.encode());
});

test("named parts have the bytes of wire::Named", () => {
  assert.deepEqual([...new Parts({ b: GCounter, a: GCounter }).encode()], [1, 19, 2, 1, 97, 3, 1, 2, 0, 1, 98, 3, 1, 2, 0]);
  // UTF-16 would order these two names the other way round.
  const names = ["\uff21", "🧶", "x".repeat(200)];
  const bytes = Buffer.from(new Parts(Object.fromEntries(names.map((name) => [name, GCounter]))).encode());
  assert.ok(bytes.indexOf(names[0]) < bytes.indexOf(names[1]));
  assert.deepEqual([...bytes.subarray(3, 5)], [200, 1]);
});

test("a damaged part changes no part", () => {
  const [here, there] = [new Parts({ a: Text, b: Text }), new Parts({ a: Text, b: Cart })];
  there.a.insert(0, "x");
  assert.throws(() => here.join(there.encode()), /expected Text/);
  assert.throws(() => here.join(there.a.encode()), /expected named parts/);
  const bytes = there.encode();
  for (let length = 0; length < bytes.length; length++) assert.throws(() => there.join(bytes.subarray(0, length)), /truncated/);
  for (let bit = 0; bit < bytes.length * 8; bit++) {
    const fresh = new Parts({ a: Text, b: Cart });
    try {
      fresh.join(bytes.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << bit % 8) : byte)));
    } catch (error) {
      assert.ok(!(error instanceof WebAssembly.RuntimeError) && fresh.a.value === "", `${error}`);
    }
  }
  assert.equal(here.a.value, "");
});

test("releases with more and with fewer parts work together", () => {
  const [older, newer] = [new Parts({ title: Text }), new Parts(shape)];
  older.title.insert(0, "Tea");
  newer.likes.add(1);
  newer.join(older.since(newer.version()));
  const delta = newer.since(older.version());
  assert.deepEqual([older.join(delta), older.knows(delta), newer.knows(delta), newer.title.value], [false, false, true, "Tea"]);
});

test("an older release that loads, edits and saves a state keeps the parts that it does not know", () => {
  const [older, newer, reopened] = [new Parts({ title: Text }), new Parts(shape), new Parts(shape)];
  newer.likes.add(7);
  const stored = newer.encode();
  older.join(stored);
  stored.fill(0);
  older.join(new Parts(shape).encode());
  older.title.insert(0, "Tea");

  reopened.join(older.encode());
  assert.deepEqual([reopened.title.value, reopened.likes.value], ["Tea", 7]);
});

test("an older release keeps all deltas and states of a part that it does not know, once each", () => {
  const [older, reloaded] = [new Parts({ title: Text }), new Parts({ title: Text })];
  const [newer, reopened] = [new Parts(shape), new Parts(shape)];
  newer.observe(({ delta }) => older.join(delta));
  newer.likes.add(1);

  const other = new Parts(shape);
  other.likes.add(7);
  older.join(other.encode());
  newer.likes.add(2);

  reloaded.join(older.encode());
  reloaded.join(older.encode());
  assert.equal(reloaded.encode().length, older.encode().length);

  assert.deepEqual([reopened.join(reloaded.encode()), reopened.knows(reloaded.encode()), reopened.likes.value], [true, true, 10]);
});
