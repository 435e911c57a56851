// Undo, `set`, and edits in CodeMirror's form.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Parts, Text } from "quipu-crdt";
import { rebase } from "../lib/changes.js";
import { EditLog } from "../lib/edit-log.js";
import { generator } from "./random.js";

/** Two replicas of a text that a third one wrote. */
function pair(content) {
  const written = new Text("author").insert(0, content);
  return ["alice", "bob"].map((name) => Text.load(written, name));
}

const applied = (content, changes) => changes.reduceRight((text, { from, to, insert }) => text.slice(0, from) + insert + text.slice(to), content);

test("undo removes Alice's characters, and keeps those that Bob typed inside", () => {
  const [alice, bob] = pair("");
  bob.join(alice.insert(0, "milk"));
  alice.join(bob.insert(2, "TEA"));
  bob.join(alice.undo());
  assert.deepEqual([alice.value, bob.value, alice.undo(), alice.canUndo, alice.canRedo], ["TEA", "TEA", undefined, false, true]);
  bob.join(alice.redo());
  assert.equal(bob.value, "miTEAlk");
});

test("undo inserts a deleted word again, as new characters", () => {
  const [alice, bob] = pair("a cold tea");
  const deleted = alice.delete(2, 7);
  alice.dropHistory();
  bob.join(alice.undo());
  bob.join(deleted);
  assert.deepEqual([alice.value, bob.value], ["a cold tea", "a cold tea"]);
});

test("earlier steps follow the new ids", () => {
  const [alice] = pair("");
  alice.insert(0, "milk");
  alice.endStep();
  alice.delete(0, 4);
  assert.deepEqual(["undo", "undo", "redo", "redo"].map((method) => (alice[method](), alice.value)), ["milk", "", "milk", ""]);
});

test("a word that both delete and restore is there twice", () => {
  const [alice, bob] = pair("a cold tea");
  for (const text of [alice, bob]) (text.delete(2, 7), text.undo());
  alice.join(bob.encode());
  assert.equal(alice.value, "a cold cold tea");
});

test("typing within 500 ms is one step", (context) => {
  let now = 0;
  context.mock.method(Date, "now", () => now);
  const text = new Text();
  for (const pause of [0, 500, 500, 501, 1]) (now += pause), text.insert(text.length, "x");
  text.undo();
  assert.equal(text.value, "xxx");
});

test("the texts of a state share 100 steps, and one without a visible effect is skipped", () => {
  const [alice, bob] = [1, 2].map(() => new Parts({ title: Text, body: Text }));
  for (let round = 0; round < 52; round++) (alice.title.insert(0, "t"), alice.body.insert(0, "b"));
  bob.join(alice.encode());
  bob.body.delete(0, 1);
  alice.join(bob.encode());
  let steps = 0;
  for (let delta; (delta = steps % 2 ? alice.undo() : alice.body.undo()); steps++) bob.join(delta);
  assert.deepEqual([steps, alice.value, bob.value], [99, { title: "tt", body: "bb" }, { title: "tt", body: "bb" }]);
});

test("undo restores the selection", () => {
  const [alice, bob] = pair("a cold tea");
  alice.edit([{ from: 2, to: 6, insert: "hot" }], { selection: { anchor: 6, head: 2 } });
  alice.join(bob.insert(0, "🧶"));
  const seen = [];
  alice.observe(({ changes, selection }) => seen.push({ changes, selection }));
  alice.undo();
  alice.redo();
  assert.deepEqual(seen, [
    { changes: [{ from: 4, to: 7, insert: "cold" }], selection: { anchor: 8, head: 4 } },
    { changes: [{ from: 4, to: 8, insert: "hot" }], selection: { anchor: 7, head: 7 } },
  ]);
});

const merges = [
  ["teh start. Wrong. teh end", "the start. Wrong. the end", "teh start. teh end", "the start. the end"],
  ["one two three", "(one two three)", "One two three.", "(One two three)."],
  ["a\nb\nc\nd\n", "A\nb\nc\nD\n", "a\nb\nx\nd\n", "A\nb\nx\nD\n"],
  ["one\r\ntwo\r\nthree", "one\ntwo\nthree!", "one\ntwo\nthree?", "one\ntwo\nthree!?"],
  ["one\r\n\ntwo", "new\n\none\n\ntwo", "one\r\n\n", "new\n\none\n\n"],
  ["春眠不觉晓处处闻啼鸟", "冬眠不觉晓处处闻啼鸡", "春眠不觉晓闻啼鸟", "冬眠不觉晓闻啼鸡"],
  ["0123456789", "X12345678Y", "012789", "X1278Y"],
  ["Buy tea", "Call mum", "Fix it", "Call mumFix it"],
];

for (const [start, atAlice, atBob, merged] of merges) {
  test(`concurrent calls of set change ${JSON.stringify(start)} to ${JSON.stringify(merged)}`, () => {
    const [alice, bob] = pair(start);
    alice.set(atAlice);
    alice.join(bob.set(atBob));
    assert.equal(alice.value, merged);
  });
}

test("the caret tells which of several equal characters was typed or deleted", () => {
  const [text] = pair("🧶aaa");
  const seen = [];
  text.observe(({ changes }) => seen.push(...changes));
  text.set("🧶aaaa", 4);
  text.set("🧶aaa", 2);
  assert.deepEqual(seen, [{ from: 3, to: 3, insert: "a" }, { from: 2, to: 3, insert: "" }]);
});

test("a long text is replaced by an unrelated one in one piece, and by a similar one word by word", () => {
  const random = generator(1);
  const prose = () => Array.from({ length: 2000 }, () => (random(8) ? `é${random(5000)}` : "the")).join(" ");
  const [text] = pair(prose());
  const counts = [];
  text.observe(({ changes }) => counts.push(changes.length));
  text.set(prose());
  const articles = text.value.match(/the/g).length;
  text.set(text.value.replaceAll("the", "a"));
  assert.deepEqual(counts, [1, articles]);
});

test("an edit with a wrong place changes nothing", () => {
  const [text] = pair("🧶 tea");
  assert.throws(() => text.edit([{ from: 1, insert: "x" }, { from: 3, to: 4 }]), /inside a character/);
  assert.deepEqual([text.value, text.canUndo], ["🧶 tea", false]);
});

test("the changes that listeners get are ascending, and turn the old text into the new one", () => {
  const tokens = ["a", "tea", " ", "\n", "\r\n", "é", "è", "🧶", "🧵", "語"];
  for (let seed = 1; seed <= 60; seed++) {
    const random = generator(seed);
    const [alice, bob] = pair("");
    let shown = "";
    alice.observe(({ changes }) => {
      changes.forEach(({ from, to }, index) => assert.ok(from <= to && from > (changes[index - 1]?.to ?? -1), `seed ${seed}`));
      shown = applied(shown, changes);
    });
    for (let round = 0; round < 60; round++) {
      const [text, other] = random(2) ? [alice, bob] : [bob, alice];
      const characters = [...text.value];
      for (let count = random(4); count >= 0; count--) characters.splice(random(characters.length + 1), random(3), tokens[random(10)]);
      const content = characters.join("");
      const set = (caret) => (text.set(content, caret), assert.equal(text.value, content));
      [set, () => set(random(content.length + 1)), () => text.undo(), () => text.redo(), () => text.join(other.encode())][random(5)]();
      if (random(2)) text.endStep();
      assert.equal(shown, alice.value, `seed ${seed}`);
    }
  }
});

test("a change that has waited keeps what others inserted in its range", () => {
  const others = [{ from: 0, to: 1, insert: "XX" }, { from: 3, to: 3, insert: "Y" }, { from: 4, to: 6, insert: "" }];
  const rebased = rebase([{ from: 2, to: 5, insert: "語" }], others);
  assert.equal(applied(applied("abcdefg", others), rebased), "XXb語Yg");
});

test("an edit within a surrogate pair is widened, if its result has whole characters", () => {
  for (const [changes, expected] of [
    [[{ from: 1, to: 2, insert: "\udc4c" }], "👌👎"],
    [[{ from: 0, to: 1, insert: "\ud83c" }], "\u{1f04d}👎"],
    [[{ from: 1, to: 3 }], "👎"],
    [[{ from: 1, insert: "\udc4c\ud83d" }, { from: 3, to: 4, insert: "\udc4f!" }], "👌👍👏!"],
    [[{ from: 0, to: 1, insert: "a" }, { from: 1, to: 2, insert: "b" }], "ab👎"],
    [[{ from: 4, insert: "!" }], "👍👎!"],
  ]) {
    const [text, copy] = [new Text(), new Text()];
    text.observe(({ delta }) => copy.join(delta));
    text.insert(0, "👍👎");
    text.edit(changes, { selection: { anchor: 1, head: 3 } });
    assert.deepEqual([text.value, copy.value], [expected, expected]);
  }
});

test("the value of a text with a listener is right, however many edits lie between two reads", () => {
  const tokens = ["a", "tea", "é", "🧶", "\ufeff", "\ud83d"];
  for (let seed = 1; seed <= 5; seed++) {
    const random = generator(seed);
    const [alice, bob] = pair("a cold tea");
    // The application owns the objects that it gets.
    alice.observe(({ changes }) => changes.forEach((change) => (change.insert = "modified")));
    const receive = (/** @type {Uint8Array} */ delta) => alice.apply(delta).forEach((edit) => (edit.insert = "modified"));

    for (const count of [0, 1, 1, 2, 5, 30, 100, 1, 0]) {
      for (let step = 0; step < count; step++) {
        const characters = [...bob.value];
        const start = random(characters.length + 1);
        const [from, to] = [start, start + random(3)].map((end) => characters.slice(0, end).join("").length);
        const changes = [{ from, to, insert: tokens[random(tokens.length)] }];

        if (random(2)) bob.join(alice.edit(changes));
        else receive(bob.edit(changes));
        if (random(8) === 0) bob.join(alice.undo() ?? alice.encode());
      }
      assert.equal(alice.value, bob.value, `seed ${seed}`);
    }
  }
});

test("a value is derived from the previous one, until too many edits are unread", () => {
  const log = new EditLog();
  log.read({ value: "tea" });
  log.add(0, 1, "s");
  assert.equal(log.read({ value: "read again" }), "sea");

  for (let count = 0; count < 100; count++) log.add(0, 0, "x");
  assert.equal(log.read({ value: "read again" }), "read again");
});

test("an empty text receives a whole text as one edit", () => {
  const [alice] = pair("a cold tea");
  alice.edit([{ from: 2, to: 6, insert: "hot" }]);
  assert.deepEqual(new Text().apply(alice.encode()), [{ at: 0, remove: 0, insert: "a hot tea" }]);

  alice.delete(0, alice.length);
  assert.deepEqual(new Text().apply(alice.encode()), []);
});

test("no replacement is made if the last of few or of many splits a character", () => {
  for (const count of [0, 1, 40]) {
    const content = `${"a".repeat(count)}🧶`;
    const [text] = pair(content);
    const valid = Array.from({ length: count }, (_, from) => ({ from, insert: "x" }));

    assert.throws(() => text.edit([...valid, { from: count + 1, to: count + 2, insert: "x" }]), /inside a character/);
    assert.equal(Text.load(text.encode()).value, content);
  }
});

test("a template counts once, is no undo step, and does not return after a deletion", () => {
  const [alice, bob] = [new Text(), new Text()];
  for (const text of [alice, bob]) text.ensure("# Agenda 🧶");
  assert.equal(alice.canUndo, false);
  bob.insert(0, "!");
  alice.join(bob.encode());
  assert.equal(alice.value, "!# Agenda 🧶");

  alice.set("");
  for (const template of ["# Agenda 🧶", "# Minutes"]) alice.ensure(template);
  assert.equal(alice.value, "");
  assert.throws(() => alice.ensure(7), /TypeError: content/);
});

test("different templates converge, and the writer of a template never changes", () => {
  const [alice, bob] = [new Text(), new Text()];
  const deltas = [alice.ensure("a"), bob.ensure("b")];
  alice.join(deltas[1]);
  bob.join(deltas[0]);
  assert.deepEqual([alice.value, alice.length], [bob.value, 2]);

  // The incarnation is the published FNV-1a hash of "a", without its lowest 11 bits.
  assert.deepEqual(deltas[0], new Text("template", Number(0xaf63dc4c8601ec8cn >> 11n)).insert(0, "a"));
});
