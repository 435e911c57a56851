// Counters in a document survive a copy of the object that holds them, or the write is refused.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Document } from "quipu-crdt";

/** Two replicas of a board whose cards have 5, 6 and 7 likes. */
function boards() {
  const [alice, bob] = [new Document("alice"), new Document("bob")];
  alice.set(["board"], { name: "x", cards: ["a", "b", "c"].map((title) => ({ title })) });
  [5, 6, 7].forEach((likes, index) => alice.setCounter(["board", "cards", index, "likes"], likes));
  bob.join(alice.encode());
  return [alice, bob];
}

const copies = {
  "a changed field": (board) => ({ ...board, name: "y" }),
  "a removed and a new field": ({ cards }) => ({ cards, owner: "alice" }),
  "a deep copy": (board) => JSON.parse(JSON.stringify(board)),
  "edited items": (board) => ({ ...board, cards: board.cards.map((card) => ({ ...card, done: true })) }),
  "removed items": (board) => ({ ...board, cards: board.cards.filter(({ title }) => title === "b") }),
  "reordered items": (board) => ({ ...board, cards: board.cards.reverse().map((card, rank) => ({ ...card, rank })) }),
  "added items": (board) => ({ ...board, cards: [{ title: "first" }, ...structuredClone(board.cards), { title: "last" }] }),
};

for (const [name, copy] of Object.entries(copies)) {
  test(`a concurrent like counts after a write of a copy with ${name}`, () => {
    const [alice, bob] = boards();
    const written = copy(alice.get(["board"]));
    const [delta, like] = [alice.set(["board"], written), bob.increment(["board", "cards", 1, "likes"])];
    assert.deepEqual(alice.get(["board"]), written);
    alice.join(like);
    bob.join(delta);
    written.cards.find(({ title }) => title === "b").likes = 7;
    assert.deepEqual([alice.value.board, bob.value.board], [written, written]);
  });
}

test("a copy with another number is refused, and changes nothing", () => {
  const [alice] = boards();
  const [before, cards] = [alice.encode(), alice.get(["board", "cards"])];
  const liked = { ...cards[0], title: "z", likes: 6 };
  assert.throws(() => alice.set(["board", "cards", 0], liked), { name: "TypeError", message: /\["board", "cards", 0, "likes"\] is a counter/ });
  assert.deepEqual(alice.encode(), before);
});

test("a value that was read keeps its counters at another place", () => {
  const [alice] = boards();
  alice.set(["post"], { likes: 0 });
  assert.deepEqual(alice.value.post, { likes: 0 });
  alice.setCounter(["post", "likes"]);
  alice.insert(["board", "cards", 0], alice.value.post);
  alice.set(["archive"], { cards: [...alice.get(["board", "cards"])] });
  for (const index of [0, 1]) alice.increment(["archive", "cards", index, "likes"]);
  assert.deepEqual(alice.value.archive.cards.map(({ likes }) => likes), [1, 6, 6, 7]);
});

test("a write without the counter, or to its own place, replaces it", () => {
  const [alice] = boards();
  alice.set(["board", "cards", 0], { title: "a" });
  alice.set(["board", "cards", 1, "likes"], 0);
  assert.deepEqual(alice.value.board.cards.slice(0, 2), [{ title: "a" }, { title: "b", likes: 0 }]);
  assert.throws(() => alice.increment(["board", "cards", 1, "likes"]), /only a counter/);
});

test("a copy is written to an object of which only a like has arrived", () => {
  const [, bob] = boards();
  const like = bob.increment(["board", "cards", 1, "likes"]);
  for (const board of [{ cards: [{ votes: 1 }] }, { cards: [] }]) {
    const carol = new Document("carol");
    carol.join(like);
    carol.set(["board"], board);
    assert.deepEqual(carol.value, { board });
  }
});
