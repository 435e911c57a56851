// @ts-check
// The reasons why a node misses a task, and the techniques that its praise may name. `full/verdicts.test.mjs` has the verdicts.

import assert from "node:assert/strict";
import { test } from "node:test";

import { readTasks } from "../site/tasks.mjs";
import { attempts } from "./attempts.mjs";
import { calls, startPython } from "./engine.mjs";

const tasks = readTasks();

/** @type {(name: string) => any} */
const task = (name) => tasks.find((one) => one.name === name);

/** @type {(name: string, source: string, language?: string) => Promise<import("../engine/requirements.js").Assessment>} */
const assess = (name, source, language = "javascript") => calls.assess({ language, source }, task(name));

/** @type {(does: string) => string} */
const attempt = (does) => attempts.find((one) => one.does === does)?.source ?? assert.fail(`no attempt ${does}`);

for (const { name, solution, techniques = [] } of tasks) {
  test(`${name}: the solution meets the requirements and shows its techniques, in both languages`, async () => {
    await startPython();
    for (const language of ["javascript", "python"]) {
      const found = await assess(name, solution[language], language);
      assert.deepEqual([found.unmet, techniques.filter((one) => !found.techniques.includes(one))], [[], []], language);
    }
  });
}

/** @type {[task: string, attempt: string, reason: RegExp][]} */
const REASONS = [
  ["compare-and-swap", "lets a leader count in memory", /never refused an outdated sum/],
  ["stale-reads", "gossips instead", /must also include the adds of other nodes/],
  ["locks", "swaps the sum itself", /do not take turns/],
  ["one-per-node", "repeats each add until it is confirmed, and counts it once", /one number per node/],
  ["three-laws", "keeps what came last, in an inner function", /not commutative/],
  ["three-laws", "ignores the result of a lawful merge", /do not depend on the result/],
  ["three-laws", "has no function merge", /must call a function `merge\(a, b\)`/],
  ["pn-counter", "numbers its states, and keeps the newest of each node", /separate totals/],
  ["gossip", "sends all that it knows to the next node", /same peers in every run/],
  ["gossip", "sends to two random peers", /2 peers at once/],
  ["tick-only", "ticks every 20 ms", /3,000 messages in 10 seconds/],
  ["tick-only", "pushes, and has no tick", /Nothing repeats a lost message/],
];

for (const [name, does, reason] of REASONS) {
  test(`${name}: a node that ${does} is told why that is not enough`, async () => {
    const { unmet } = await assess(name, attempt(does));
    assert.equal(unmet.length, 1, unmet.join("\n"));
    assert.match(unmet[0], reason);
  });
}

test("gossip: a node that sends only its own counts to a random peer is told to forward", async () => {
  const source = task("gossip").solution.javascript
    .replace("up: s.up, down: s.down", "up: { [cx.me]: s.up[cx.me] }, down: { [cx.me]: s.down[cx.me] }");
  assert.match((await assess("gossip", source)).unmet.join("\n"), /^Updates do not spread through other nodes[^\n]*$/);
});

/** @type {[task: string, attempt: string, techniques: string[]][]} */
const PRAISE = [
  ["lost-update", "swaps until it succeeds", ["compare-and-swap", "fence"]],
  ["lost-update", "lets one add wait for the other", []],
  ["stale-reads", "reads ten times, and takes the largest sum", ["compare-and-swap"]],
  ["stale-reads", "keeps one key per node, and writes its own before it reads all", ["fence", "key-per-node"]],
  ["heavy-load", "repeats each add until it is confirmed, and counts it once", ["fixed-point"]],
  ["heavy-load", "numbers its states, and keeps the newest of each node", ["fixed-point", "anti-entropy"]],
  ["local-reads", "lets a leader count in memory", ["fixed-point"]],
  ["or-set", "keeps the names of all removed adds", ["tombstones"]],
];

for (const [name, does, techniques] of PRAISE) {
  test(`${name}: a node that ${does} is praised only for what it uses`, async () => {
    assert.deepEqual(await assess(name, attempt(does)), { unmet: [], techniques });
  });
}

test("Python nodes cannot share state through the standard library", async () => {
  await startPython();
  const counter = (/** @type {string} */ shared) => `import collections, json.decoder
${shared}
def node(event, cx):
    if event["type"] == "add":
        adds.append(event["delta"])
        cx.reply(event, {"type": "add_ok"})
    if event["type"] == "read":
        cx.reply(event, {"type": "read_ok", "value": sum(adds)})`;
  const inClass = await assess("local-reads", counter("adds = collections.Counter.adds = []"), "python");
  assert.match(inClass.unmet[0], /line 2.*Cannot change `Counter`/);
  const inDictionary = await assess("local-reads", counter("adds = json.decoder.BACKSLASH.setdefault('adds', [])"), "python");
  assert.match(inDictionary.unmet[0], /share memory/);
});

test("the laws are tested on the types that a Python node merges", async () => {
  await startPython();
  const source = `from collections import Counter\n${task("implement").solution.python}`.replace(/def merge[^]*?\n\n\n/, "def merge(a, b):\n    return a | b\n\n\n")
    .replace('merge(s["counts"], event["counts"])', 'merge(Counter(s["counts"]), Counter(event["counts"]))');
  assert.deepEqual((await assess("implement", source, "python")).unmet, []);
  const [broken] = await calls.laws({ language: "python", source: source.replace("a | b", "a + b") }, "counts");
  assert.equal(broken.law, "idempotent");
});

test("Python nodes may use asyncio, dataclasses and UUIDs", async () => {
  await startPython();
  const source = `from __future__ import annotations
import asyncio, dataclasses, time, uuid

@dataclasses.dataclass
class Stats:
    adds: int = 0

lock, stats = asyncio.Lock(), Stats()

async def report():
    await asyncio.gather(asyncio.sleep(0.2), asyncio.sleep(0.1))
    try:
        await asyncio.wait_for(asyncio.Event().wait(), 0.3)
    except TimeoutError:
        print(round(time.monotonic(), 1), uuid.uuid4())

async def node(event, cx):
    if event["type"] == "start":
        asyncio.create_task(report())
    if event["type"] == "add":
        async with lock:
            await cx.write("sum", await cx.read("sum", 0) + event["delta"])
        Stats.last, stats.adds = event, stats.adds + 1
        cx.reply(event, {"type": "add_ok"})
    if event["type"] == "read":
        cx.reply(event, {"type": "read_ok", "value": await cx.read("sum", 0)})`;
  const run = () => calls.test({ language: "python", source }, { ...task("lost-update").options, timeLimit: 1, seed: 1 });
  const [first, again] = [await run(), await run()];
  assert.deepEqual([first.problem, first.valid], [null, true]);
  assert.match(first.console[0].text, /^0\.5 [\da-f-]{36}$/);
  assert.deepEqual(again.console, first.console);
});
