// @ts-check
// The topics of the course, their worked examples, and the captions of their figures. Needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { played } from "../posters.mjs";
import { eventAt, latest } from "../site/cluster/trace.js";
import { requestWords, short } from "../site/cluster/words.js";
import { stepsOfTrace } from "../site/history/runs.js";
import { steps } from "../site/markdown.mjs";
import { TOPICS } from "../site/outline.mjs";
import { readLessons, readTasks, readText } from "../site/tasks.mjs";
import { calls } from "./engine.mjs";

/** The milliseconds between two rounds of gossip. */
const ROUND = 200;

const [tasks, lessons] = [readTasks(), readLessons()];
const simulator = { call: (/** @type {string} */ name, /** @type {any[]} */ ...args) => calls[name](...args) };

test("each topic has a title of its own, and tasks refer to lessons that exist", () => {
  assert.equal(new Set(TOPICS.map(({ name }) => readText(name).title)).size, TOPICS.length);
  assert.deepEqual(tasks.flatMap((task) => task.lessons ?? []).filter((name) => !lessons.some((lesson) => lesson.name === name)), []);
});

/** Describes a store as the figure does, which omits the key of a single map or list. */
function content(/** @type {object} */ state) {
  const [first, ...others] = Object.values(state);
  return short(typeof first === "object" && others.length === 0 ? first : state);
}

/**
 * Returns all that a step may say of a figure at a time.
 * @param {any} trace
 * @param {number} time
 */
function factsAt({ nodes, stores, readings, requests, states, messages }, time) {
  const facts = stores.map((/** @type {string} */ store) => `${store} holds \`${content(latest(states[store], time)?.state ?? {})}\``);
  const bookmarks = latest(stepsOfTrace({ nodes, messages, states }), time)?.history.bookmarks;
  const values = new Set();
  for (const node of nodes) {
    const reading = latest(readings[node], time);
    const value = reading && requestWords(reading.body);
    values.add(value);
    facts.push(`${node} shows \`${value}\``, `${node}'s bookmark is on page \`${bookmarks?.[node] ?? 0}\``);

    const answer = latest(requests[node], time)?.answer;
    if (answer?.at <= time) facts.push(`${node} answers \`${requestWords(answer.body)}\``);
  }
  return values.size === 1 ? [...facts, `all show \`${[...values]}\``] : facts;
}

for (const { name } of TOPICS) {
  test(`${name}: the worked example has the values and the events of the figure`, async () => {
    const figure = tasks.find(({ slug }) => slug === name) ?? lessons.find((lesson) => lesson.name === name)?.figure ?? assert.fail("no figure");
    const { head, sections } = readText(name);
    for (const [text, source] of [[head, figure.start.javascript], [sections["The idea"], figure.solution.javascript]]) {
      const { prepared } = await played(simulator, source, figure.cluster);
      assert.equal(prepared.problem, null);
      assert.ok(steps(text).some(({ facts }) => facts.length > 0), "no step states a value");

      for (const { at, facts } of steps(text)) {
        assert.ok(at <= figure.cluster.until, `${at} ms is after the end`);
        const event = eventAt(prepared, at, facts) ?? assert.fail(`no event until ${at} ms`);
        assert.ok(at - event.at < ROUND, `at ${at} ms, the figure shows an old event: ${event.words}`);
        const actual = [...factsAt(prepared, at), event.name];
        for (const fact of facts) assert.ok(actual.includes(fact), `at ${at} ms, not ${fact}, but ${actual.join("; ")}`);
      }
    }
  });
}
