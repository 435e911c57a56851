// @ts-check
// The model behind the picture of a store's history. Needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { played } from "../posters.mjs";
import { allowedPages, answerFrom, emptyHistory, newest, write } from "../site/history/model.js";
import { stepsOfStory, stepsOfTrace } from "../site/history/runs.js";
import { readTasks } from "../site/tasks.mjs";
import { calls } from "./engine.mjs";
import { STALE_STORY } from "./stale-story.mjs";

const simulator = { call: (/** @type {string} */ name, /** @type {any[]} */ ...args) => calls[name](...args) };
const twoAdds = write(write(emptyHistory(["n0", "n1"]), "n0", "sum", "1"), "n0", "sum", "2");

test("a change adds a page, and moves only the writer's bookmark", () => {
  assert.deepEqual(twoAdds.pages.map(({ values }) => values.get("sum")), [undefined, "1", "2"]);
  assert.deepEqual(twoAdds.bookmarks, { n0: 2, n1: 0 });
});

test("any page from the bookmark on may answer, and the bookmark never goes back", () => {
  assert.deepEqual(allowedPages(twoAdds, "n1"), [0, 1, 2]);
  const moved = answerFrom(twoAdds, "n1", 1);
  assert.deepEqual(allowedPages(moved, "n1"), [1, 2]);
  for (const page of [0, 3]) assert.throws(() => answerFrom(moved, "n1", page), RangeError);
});

test("a fence leaves only a page that has all earlier changes", () => {
  const fenced = write(twoAdds, "n1", "fresh", "1");
  assert.deepEqual(allowedPages(fenced, "n1"), [3]);
  assert.deepEqual(Object.fromEntries(fenced.pages[3].values), { sum: "2", fresh: "1" });
});

test("a write that changes nothing on its page is answered like a read", () => {
  const behind = write(write(twoAdds, "n1", "flag", "1"), "n0", "sum", "3");
  assert.deepEqual(write(behind, "n1", "flag", "1"), behind);
  assert.deepEqual(write(twoAdds, "n1", "sum", "1", 1), answerFrom(twoAdds, "n1", 1));
});

test("a write that would change its page adds one, even if the last page has the value", () => {
  const { pages, bookmarks } = write(twoAdds, "n1", "sum", "2");
  assert.deepEqual(pages[3].values, pages[2].values);
  assert.equal(bookmarks.n1, 3);
});

test("a story has a step for each request to the store, with the pages so far", () => {
  const steps = stepsOfStory(STALE_STORY).map(({ history, addsPage, isStale }) => [newest(history), history.bookmarks.n0, history.bookmarks.n1, addsPage, isStale]);
  assert.deepEqual(steps, [[0, 0, 0, false, false], [1, 1, 0, true, false], [1, 1, 0, false, true], [2, 1, 2, true, false], [2, 1, 2, false, false]]);
});

test("the history of a simulated run explains each answer, and ends with the store's state", async () => {
  const { start, solution } = readTasks().find(({ slug }) => slug === "stale-reads") ?? assert.fail("no task");
  const constant = solution.javascript.replace("`${cx.me} ${s.reads}`", "1");
  const actions = Array.from({ length: 18 }, (_, index) => {
    return { at: 100 + 70 * index, node: `n${index % 3}`, request: index % 4 === 0 ? { type: "add", delta: 1 } : { type: "read" } };
  });
  for (const source of [start.javascript, solution.javascript, constant]) {
    for (let seed = 1; seed <= 10; seed += 1) {
      const { prepared } = await played(simulator, source, { nodeCount: 3, latency: 60, until: 6000, seed, actions });
      const steps = stepsOfTrace(prepared);
      for (const { history, node, at } of steps) {
        const { body } = prepared.messages.find((/** @type {any} */ { to, sent }) => to === node && sent === at);
        if (body.type === "read_ok") assert.equal(history.pages[history.bookmarks[node]].values.get("sum"), String(body.value), `seed ${seed}, ${at} ms`);
      }
      const { pages } = steps[steps.length - 1].history;
      assert.equal(pages.length - 1, prepared.states["seq-kv"].length, `seed ${seed}`);
      assert.equal(pages[pages.length - 1].values.get("sum"), "5");
    }
  }
});
