// @ts-check
// The order and the names of the course's pages, and the captions of its figures. Needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { prepare } from "../site/cluster/trace.js";
import { PARTS } from "../site/outline.mjs";
import { readLessons, readTasks } from "../site/tasks.mjs";

test("the course and `quipu learn` have one order, and one name for each thing", () => {
  const lessons = readLessons();
  const [tasks, items] = [readTasks(), PARTS.flatMap(({ items }) => items)];
  const titles = items.map((item) => (tasks.find(({ name }) => name === item) ?? lessons.find(({ name }) => name === item))?.title);
  assert.deepEqual(titles.filter((title, at) => titles.indexOf(title) !== at), [], "two pages with one title");
  const own = items.filter((item) => lessons.some(({ name }) => name === item)).map((item) => lessons.findIndex(({ name }) => name === item));
  assert.deepEqual(own, [...own].sort((a, b) => a - b), "the order of the lessons");
  for (const { name, title, part } of lessons) {
    const same = tasks.find((task) => task.slug === name);
    if (same) assert.equal(same.title, title);
    if (same && same.part !== "mistakes") assert.equal(same.part, part);
    assert.ok(tasks.every((task) => task.title !== title || task === same), `${title} has two names`);
    assert.ok(items.includes(name) || tasks.some((task) => task.lessons?.includes(name)), `${name} has no place`);
  }
});

test("only a program that takes the maximum is said to do so", () => {
  const add = { at: 0, node: "n0", request: { type: "add", delta: 1 } };
  const message = { from: "n0", to: "n1", sent: 1, arrived: 2, kind: "peer", body: { type: "changed", sum: 2 } };
  const states = [{ node: "n1", at: 0, state: { sum: 1 } }, { node: "n1", at: 2, state: { sum: 2 } }];
  const words = (/** @type {string} */ source) => {
    const { events } = prepare({ messages: [message], states, replies: [], problem: null }, { nodeCount: 2, until: 10, actions: [add] }, { source });
    return /** @type {any} */ (events.at(-1)).words[1].text;
  };
  assert.equal(words("s.sum = Math.max(s.sum, event.sum);"), "max(1, 2) = 2");
  assert.equal(words("s.sum = event.sum;"), "1 and 2 give 2");
});
