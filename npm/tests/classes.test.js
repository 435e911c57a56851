// What is particular to single classes.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as quipu from "quipu-crdt";
import * as alone from "quipu-crdt/text";

test("a replica gets a random incarnation, or the given one", () => {
  const [one, other] = [new quipu.PnCounter("phone"), new quipu.PnCounter("phone")];
  assert.match(one.id, /^phone@[0-9a-f]{1,14}$/);
  assert.notEqual(one.id, other.id);
  assert.equal(new quipu.PnCounter("phone", 31).id, "phone@1f");
  assert.throws(() => new quipu.PnCounter("phone", 1.5), /1.5 is not a whole number/);
});

test("a replica needs no name, unless its incarnation is given", () => {
  const [one, other] = [new quipu.Text(), new quipu.Text()];
  assert.match(one.id, /^@[0-9a-f]{1,14}$/);
  assert.notEqual(one.id, other.id);
  other.join(one.insert(0, "a"));
  other.insert(1, "b");
  one.join(other.encode());
  assert.equal(one.value, "ab");
  for (const missing of [undefined, null]) assert.throws(() => new quipu.Text(missing, 1), /needs a name/);
});

test("a saved text opens as another replica, and goes on", () => {
  for (const { Text } of [quipu, alone]) {
    const note = new Text("phone");
    note.insert(0, "a cold tea");
    const removed = note.delete(2, 7);
    for (const [number, saved] of [note.save(), note.encode()].entries()) {
      const opened = Text.load(saved, "laptop", number);
      assert.deepEqual([opened.id, opened.value, opened.length], [`laptop@${number}`, "a tea", 5]);
      opened.join(removed);
      const copy = new Text();
      copy.join(note.encode());
      copy.join(opened.insert(5, "!"));
      assert.equal(copy.value, "a tea!");
    }
    const damaged = note.save();
    damaged[damaged.length - 1] ^= 1;
    assert.throws(() => Text.load(damaged), Error);
    const copy = new Text();
    copy.join(note.save());
    assert.equal(copy.value, "a tea");
    assert.notEqual(Text.load(note.save()).id, Text.load(note.save()).id);
  }
});

test("a shortened delta says the same", () => {
  const [one, other] = [new quipu.Text(), new quipu.Text()];
  const delta = one.insert(0, "a");
  const short = quipu.Text.shorten(delta);
  assert.equal(delta.length - short.length, 5);
  other.join(short);
  assert.deepEqual([other.value, other.apply(short)], ["a", []]);
  assert.throws(() => quipu.Text.shorten(short.subarray(1)), Error);
});

test("numbers that are not exact are refused", () => {
  const counter = new quipu.GCounter("a");
  for (const wrong of [0.5, -1, NaN, Infinity, 2 ** 53]) assert.throws(() => counter.increment(wrong), Error, `${wrong}`);
  assert.throws(() => new quipu.Cart("a").add("milk", -1), /negative/);
  assert.equal(counter.value, 0);
  counter.increment();
  assert.equal(counter.value, 1);
});

test("amounts are exact and have their unit", () => {
  const [north, south] = [new quipu.AmountCounter("north", "EUR", 2), new quipu.AmountCounter("south", "EUR", 2)];
  south.join(north.add(1234n));
  south.add(-1239n);
  assert.equal(south.value, -5n);
  assert.equal(`${south}`, "-0.05 EUR");
  assert.equal(`${new quipu.AmountCounter("tokyo", "JPY", 0)}`, "0 JPY");
  assert.throws(() => new quipu.AmountCounter("tokyo", "JPY", 0).join(north.encode()), /expected a sum in JPY with 0 decimals/);
});

test("stock is taken only with rights", () => {
  const [shop, web] = [new quipu.BoundedCounter("shop"), new quipu.BoundedCounter("web")];
  web.join(shop.increment(10));
  assert.throws(() => web.decrement(1), new RegExp(shop.id));
  web.join(shop.transfer(web.id, 4));
  web.decrement(3);
  assert.deepEqual([web.value, web.rights, web.holders], [7, 1, { [shop.id]: 6, [web.id]: 1 }]);
});

test("windows count by the time of the events", () => {
  const counter = new quipu.MinuteCounter("a");
  const now = Date.now();
  counter.add(3);
  counter.add(2, now - 30_000); // more than 10 s late
  assert.deepEqual([counter.at(now), counter.late], [3, 2]);
  assert.equal(counter.value, 3);
  assert.throws(() => counter.add(1, now + 60_000), Error);
  for (const Class of [quipu.HourCounter, quipu.DayCounter]) {
    const longer = new Class("a");
    longer.add(5);
    assert.equal(longer.value, 5);
    assert.throws(() => longer.join(counter.encode()), /other parameters/);
  }
});

test("a register keeps concurrent writes, and a context limits what a write replaces", () => {
  const [alice, bob] = [new quipu.MvRegister("alice"), new quipu.MvRegister("bob")];
  const a = alice.set("a");
  const read = alice.context;
  alice.join(bob.set("b"));
  assert.deepEqual(alice.value, ["a", "b"]);
  alice.set("c", read);
  assert.deepEqual(alice.value, ["b", "c"]);
  alice.join(a);
  alice.set("all");
  assert.deepEqual(alice.value, ["all"]);
});

test("the last write wins, also over a clock that is ahead", () => {
  const [alice, bob] = [new quipu.LwwRegister("alice"), new quipu.LwwRegister("bob")];
  assert.equal(alice.value, undefined);
  bob.join(alice.set("future", Date.now() + 1e9));
  alice.join(bob.set("present"));
  assert.equal(alice.value, "present");
});

test("maps have values of three types", () => {
  const sets = new quipu.SetMap("a");
  sets.add("__proto__", "x");
  assert.deepEqual([Object.keys(sets.value), sets.get("__proto__"), sets.get("y")], [["__proto__"], ["x"], []]);
  const [counts, other] = [new quipu.CounterMap("a"), new quipu.CounterMap("b")];
  other.join(counts.add("hits", 7));
  const removed = counts.delete("hits");
  counts.join(other.add("hits", 1));
  other.join(removed);
  assert.deepEqual([counts.value, other.value, other.get("hits"), other.get("none")], [{ hits: 1 }, { hits: 1 }, 1, 0]);
  const registers = new quipu.RegisterMap("a");
  registers.set("colour", "red");
  registers.set("colour", "blue");
  assert.deepEqual([registers.value, registers.size, registers.has("colour")], [{ colour: ["blue"] }, 1, true]);
});

test("two orders of the same lines name each other", () => {
  const [phone, laptop] = [new quipu.Cart("phone"), new quipu.Cart("laptop")];
  laptop.join(phone.add("tea", 2));
  phone.setNote("tea", "green");
  const order = phone.checkout();
  laptop.checkout();
  laptop.join(order);
  const [one, other] = laptop.orders;
  assert.deepEqual([one.overlaps, other.overlaps], [[other.id], [one.id]]);
  assert.deepEqual(laptop.orders.map(({ lines }) => lines[0].quantity), [2, 2]);
  laptop.cancel(one.id);
  assert.equal(laptop.orders.length, 1);
  assert.throws(() => laptop.cancel(one.id), Error);
});

test("documents hold plain values", () => {
  const [alice, bob] = [new quipu.Document("alice"), new quipu.Document("bob")];
  const value = { text: "ö🧶", list: [1, 2.5, -0, true, null, { deep: [] }], ["__proto__"]: 1 };
  for (const [key, field] of Object.entries(value)) alice.set([key], field);
  assert.deepEqual(alice.value, value);
  assert.deepEqual(alice.get(["list", 5, "deep"]), []);
  assert.equal(alice.get(["list", 9]), undefined);
  alice.setCounter(["visits"], 1);
  bob.join(alice.encode());
  bob.join(alice.increment(["visits"]));
  const one = alice.set(["text"], "a");
  alice.join(bob.set(["text"], "b"));
  bob.join(one);
  assert.deepEqual([bob.get(["visits"]), bob.get(["text"]), alice.conflicts(["text"])], [2, alice.get(["text"]), ["a", "b"]]);
});

test("documents refuse what they cannot hold, and stay as they are", () => {
  const document = new quipu.Document("a");
  const cycle = {};
  cycle.cycle = cycle;
  for (const wrong of [undefined, new Date(), new Map(), NaN, 1n, () => 1, Symbol("x"), cycle]) {
    assert.throws(() => document.set(["x"], wrong), Error);
  }
  for (const [wrong, name] of [[new Date(), "an instance of Date"], [NaN, "NaN"], [1n, "a bigint"], [undefined, "undefined"]]) {
    assert.throws(() => document.set(["x"], { wrong }), { name: "TypeError", message: new RegExp(`cannot hold ${name}: `) });
  }
  assert.throws(() => document.set([], 1), /begins with a key/);
  assert.throws(() => document.set(["x", -1], 1), /names and indexes/);
  assert.throws(() => document.set(["x", "y"], 1), /does not exist/);
  assert.deepEqual(document.value, {});
});

test("text counts in UTF-16 units and gives an editor its edits", () => {
  const [alice, bob] = [new quipu.Text("alice"), new quipu.Text("bob")];
  bob.join(alice.insert(0, "a🧶b"));
  assert.equal(alice.length, "a🧶b".length);
  assert.throws(() => alice.insert(2, "x"), /inside a character/);
  const cursor = alice.anchor(4);
  const edits = alice.apply(bob.insert(3, "é"));
  assert.deepEqual(edits, [{ at: 3, remove: 0, insert: "é" }]);
  assert.deepEqual([alice.resolve(cursor), alice.value], [5, "a🧶éb"]);
  alice.delete(0, 3);
  alice.dropHistory();
  assert.equal(alice.value, "éb");
});

test("a text takes over the content of a field", () => {
  const text = new quipu.Text("a");
  for (const value of ["milk", "milk, tea", "silk, tea", "aaa", "aaaa", "aa", "a🧶a", "a🧵a", "", "x"]) {
    const editor = new quipu.Text("b");
    editor.join(text.encode());
    editor.join(text.set(value));
    assert.deepEqual([text.value, editor.value], [value, value]);
  }
});

test("the entry for text has this class alone, and its bytes are the same", () => {
  assert.deepEqual(Object.keys(alone).filter((name) => /^[A-Z]/.test(name)), ["SharedText", "Text"]);
  const [small, large] = [new alone.Text("a", 1), new quipu.Text("b", 1)];
  large.join(small.insert(0, "Hello"));
  small.join(large.insert(5, " world"));
  assert.equal(small.value, "Hello world");
  assert.deepEqual(small.encode(), large.encode());
});

/** A change and its removal, for each class that can forget replicas. */
const removable = {
  Cart: [(cart) => cart.add("milk"), (cart) => cart.delete("milk")],
  CounterMap: [(map) => map.add("hits", 1), (map) => map.clear()],
  Document: [(document) => document.set(["list"], ["milk", {}]), (document) => document.deleteItem(["list"])],
  DwFlag: [(flag) => flag.disable(), (flag) => flag.enable()],
  EwFlag: [(flag) => flag.enable(), (flag) => flag.disable()],
  MvRegister: [(register) => register.set("draft"), (register) => register.clear()],
  OrSet: [(set) => set.add("milk"), (set) => set.clear()],
  RegisterMap: [(map) => map.set("colour", "red"), (map) => map.clear()],
  ResettableCounter: [(counter) => counter.add(5), (counter) => counter.reset()],
  RwSet: [(set) => set.add("milk"), (set) => set.delete("milk")],
  SetMap: [(map) => map.add("fruit", "apple"), (map) => map.clear()],
};

test("the classes that shadow DOM globals have a second name", () => {
  assert.deepEqual([quipu.SharedDocument, quipu.SharedText], [quipu.Document, quipu.Text]);
});

test("every class with a causal context can forget replicas", () => {
  const able = Object.keys(quipu).filter((name) => quipu[name].prototype && "forget" in quipu[name].prototype);
  assert.deepEqual(able.sort(), [...Object.keys(removable), "SharedDocument"]);
});

for (const [name, [change, remove]] of Object.entries(removable)) {
  test(`${name}: an old replica is forgotten once nothing of it is left`, () => {
    const [phone, laptop] = [new quipu[name]("phone", 1), new quipu[name]("laptop", 2)];
    laptop.join(change(phone));
    assert.deepEqual(laptop.writers, [{ id: "phone@1", needed: true }]);
    const before = laptop.encode();
    assert.throws(() => laptop.forget("phone@1", [phone.version()]), /remove or replace it, synchronise, try again/);
    const removed = remove(laptop);
    assert.throws(() => laptop.forget("phone@1", [phone.version()]), /alive at a member/, "the phone still has it");
    phone.join(removed);
    assert.deepEqual(phone.writers.find(({ id }) => id === "phone@1"), { id: "phone@1", needed: false });
    const value = laptop.value;
    laptop.forget("phone@1", [phone.version()]);
    assert.deepEqual([laptop.value, laptop.writers.some(({ id }) => id === "phone@1")], [value, false]);
    assert.notDeepEqual(laptop.encode(), before);

    // A reload is a new replica. It gets the state without the entry.
    const reloaded = new quipu[name]("phone", 3);
    reloaded.join(laptop.encode());
    assert.deepEqual(reloaded.encode(), laptop.encode());
  });
}

test("forget refuses what would damage the state, and says what it needs", () => {
  const set = new quipu.OrSet("phone", 31);
  set.add("milk");
  set.clear();
  const before = set.encode();
  assert.throws(() => set.forget("phone@1f", []), /phone@1f is this replica/);
  assert.throws(() => set.forget("phone", []), /node@incarnation/);
  for (const wrong of [undefined, set.version(), [1], [undefined]]) assert.throws(() => set.forget("old@1", wrong), /forget\(id, \[/);
  assert.throws(() => set.forget("old@1", [new quipu.Text("other").version()]), Error);
  assert.deepEqual(set.encode(), before);
});

test("a key of a PnCounterMap stays at a count of 0, and goes with a removal", () => {
  const views = new quipu.PnCounterMap();
  for (const [key, change] of [["home", 2], ["home", -2], ["cart", 5], ["help", -1]]) views.add(key, change);
  views.delete("cart");

  assert.deepEqual([views.value, views.size], [{ help: -1, home: 0 }, 2]);
  assert.deepEqual([views.has("home"), views.has("cart"), views.get("cart"), views.get("help")], [true, false, 0, -1]);
});
