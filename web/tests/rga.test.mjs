// @ts-check
// The tree of an RGA, and the edits of its two editors. Needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { isTree, layOut } from "../site/rga/layout.js";
import { Replica, editBetween } from "../site/rga/replicas.js";
import { readTasks } from "../site/tasks.mjs";

const { solution } = readTasks().find(({ slug }) => slug === "text") ?? assert.fail("no task");

/** Returns a node after random edits and merges with another. */
function edited(/** @type {number} */ seed) {
  const below = (/** @type {number} */ bound) => (seed = (seed * 48271) % 2147483647) % bound;
  const replicas = ["n0", "n1"].map((name) => new Replica(solution.javascript, name));
  for (let step = 0; step < 30; step += 1) {
    const index = below(2);
    const size = [...replicas[index].text].length;
    const position = below(size + 1);
    replicas[index].apply({ position, length: below(Math.min(2, size - position) + 1), text: ["", "a", "b😀", "cdefg"][below(4)] });
    if (below(4) === 0) replicas[index].tell(replicas[1 - index]);
  }
  replicas[1].tell(replicas[0]);
  return replicas[0];
}

test("read row by row, the picture gives the solution's text, and no line crosses a character", () => {
  for (let seed = 1; seed <= 100; seed += 1) {
    const { text, state: { letters } } = edited(seed);
    assert.ok(isTree(letters));
    const cells = layOut(letters, 4 + (seed % 12));
    const read = cells.toSorted((a, b) => a.row - b.row || a.column - b.column).slice(1).map(({ id }) => letters[id]);
    assert.equal(read.map((letter) => (letter.deleted ? "" : letter.text)).join(""), text, `seed ${seed}`);
    assert.equal(new Set(cells.map(({ row, column }) => `${row} ${column}`)).size, Object.keys(letters).length + 1);

    for (const { parent, row } of cells) {
      const crossed = parent && cells.find((other) => other.column <= parent.column && parent.row < other.row && other.row < row);
      assert.ok(!crossed, `seed ${seed}`);
    }
  }
});

test("a long word wraps within the grid", () => {
  const replica = new Replica(solution.javascript, "n0");
  replica.apply({ position: 0, length: 0, text: "x".repeat(40) });
  assert.equal(Math.max(...layOut(replica.state.letters, 8).map(({ column }) => column)), 7);
});

test("a state in another format is not drawn as a tree", () => {
  const letter = (/** @type {unknown} */ after) => ({ text: "a", after, deleted: false });
  for (const letters of [null, "a", { a: letter("") }, { "1-n0": null }, { "1-n0": letter(null) }, { "2-n0": letter("1-n0") }, { "1-n0": letter("1-n0") }]) {
    assert.equal(isTree(letters), false, JSON.stringify(letters));
  }
});

test("the selection decides which of equal characters were edited, and an emoji is never split", () => {
  assert.deepEqual(editBetween("aa", "aaa", { start: 1, caret: 2 }), { position: 1, length: 0, text: "a" });
  assert.deepEqual(editBetween("aaa", "aa", { start: 1, caret: 0 }), { position: 0, length: 1, text: "" });
  assert.deepEqual(editBetween("a car", "a cat", { start: 2, caret: 5 }), { position: 2, length: 3, text: "cat" });
  assert.deepEqual(editBetween("😀😀!", "😀😁!"), { position: 1, length: 1, text: "😁" });
});
