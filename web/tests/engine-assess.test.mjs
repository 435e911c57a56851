// @ts-check
// The reasons why a node misses a task, and the techniques that its praise may name. `full/verdicts.test.mjs` has the verdicts.

import assert from "node:assert/strict";
import { test } from "node:test";

import { readTasks } from "../site/tasks.mjs";
import { AT_THE_EDGES, RARELY_WRONG, attempts } from "./attempts.mjs";
import { calls, startPython } from "./engine.mjs";
import { explain } from "./judge.mjs";

const tasks = readTasks();

/** @type {(name: string) => any} */
const task = (name) => tasks.find((one) => one.name === name);

/** @type {(name: string, source: string, language?: string) => Promise<{ unmet: string[], techniques: string[] }>} */
const assess = (name, source, language = "javascript") => calls.assess({ language, source }, task(name));

/**
 * Returns the story of the search's counterexample, with `>` before the marked step.
 * @type {(name: string, source: string, changes?: object) => Promise<string>}
 */
async function counterexample(name, source, changes = {}) {
  const { verdict, failure, text } = await explain(source, { ...task(name), ...changes }, 0);
  assert.ok(failure, `${name}: the search finds no failure, and the verdict is ${verdict}`);
  assert.match(text, /^> /m);
  return text;
}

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
  ["one-per-node", "repeats each add until it is confirmed, and counts it once", /one number per node/],
  ["pn-counter", "numbers its states, and keeps the newest of each node", /separate totals/],
  ["gossip", "sends all that it knows to the next node", /same peers in every run/],
  ["gossip", "sends to two random peers", /2 peers at once/],
  ["shared-integer", "refuses adds while it does not hear the others", /^While all links were cut, n\d did not accept \d+ requests.* reaches no other node\.$/],
  ["tick-only", "ticks every 20 ms", /3000 messages in 10 seconds/],
  ["tick-only", "pushes, and has no tick", /Nothing repeats a lost message/],
];

for (const [name, does, reason] of REASONS) {
  test(`${name}: a node that ${does} is told why that is not enough`, async () => {
    const { unmet } = await assess(name, attempt(does));
    assert.equal(unmet.length, 1, unmet.join("\n"));
    assert.match(unmet[0], reason);
  });
}

/** @type {[task: string, attempt: string, story: RegExp][]} */
const COUNTEREXAMPLES = [
  ["stale-reads", "reads ten times, and takes the largest sum", /^Cause: Stale read.*Reading again helps only with luck/m],
  ["stale-reads", "lets a read join a fence that is under way", /^Cause: Stale read.*after the client has asked/m],
  ["stale-reads", "lets the writes of its own key overtake each other", /^> n\d writes .* to key n\d/m],
  ["stale-reads", "gossips instead", /^Result: n1 reads 0 instead of at least 1/m],
];

for (const [name, does, story] of COUNTEREXAMPLES) {
  test(`${name}: a node that ${does} gets a counterexample`, async () => {
    assert.match(await counterexample(name, attempt(does)), story);
  });
}

for (const [name, does, source] of RARELY_WRONG) {
  test(`${name}: a node that ${does} gets a counterexample that marks a merge`, async () => {
    assert.match(await counterexample(name, source), /^> n\d sends n\d: merge/m);
  });
}

for (const [name, does, source, reason] of AT_THE_EDGES) {
  test(`${name}: a node that ${does} ${reason ? "is told where it fails" : "meets the requirements"}`, async () => {
    assert.match((await assess(name, source)).unmet.join("\n"), reason ?? /^$/);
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
  ["stale-reads", "keeps one key per node, and writes its own before it reads all", ["fence", "key-per-node"]],
  ["heavy-load", "repeats each add until it is confirmed, and counts it once", ["fixed-point"]],
  ["heavy-load", "numbers its states, and keeps the newest of each node", ["fixed-point", "anti-entropy"]],
  ["or-set", "keeps the names of all removed adds", ["tombstones"]],
];

for (const [name, does, techniques] of PRAISE) {
  test(`${name}: a node that ${does} is praised only for what it uses`, async () => {
    const found = await assess(name, attempt(does));
    assert.deepEqual([found.unmet, found.techniques], [[], techniques]);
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

/** @type {(name: string, from: string | RegExp, to: string) => string} */
function mutated(name, from, to) {
  const source = task(name).solution.javascript;
  assert.notEqual(source.replace(from, to), source);
  return source.replace(from, to);
}

/** @type {(name: string) => Promise<{ unmet: string[], table: any }>} */
const examineStart = (name) => calls.examine({ language: "javascript", source: task(name).start.javascript }, task(name));

test("a node that overwrites counts is refused by a duplicate, and by a late message", async () => {
  const source = mutated("one-per-node", "Math.max(s.counts[n], event.counts[n])", "n === event.from ? event.counts[n] : s.counts[n]");
  const ignoresDuplicates = source
    .replace('{ type: "merge", counts', '{ type: "merge", id: cx.me + cx.now, counts')
    .replace('case "merge":', 'case "merge": if ((s.seen ??= {})[event.id]) break; s.seen[event.id] = true;');

  for (const name of ["one-per-node", "official"]) {
    assert.match(await counterexample(name, source), /^> .*merge/m, name);
    assert.match(await counterexample(name, ignoresDuplicates), /A late message changes the result/, name);
  }
});

test("old gossip arrives again, also if a limit has cut the search short", async () => {
  const source = attempt("overwrites the counts of the others");
  assert.match(await counterexample("local-reads", source), /A message that arrives twice changes the result/);
});

test("a fence without await is refused", async () => {
  const source = mutated("stale-reads", 'await cx.write("fresh"', 'cx.write("fresh"');
  for (const name of ["stale-reads", "official"]) assert.match(await counterexample(name, source), /overtook its own write/, name);
});

test("a fence that another node has already written is named", async () => {
  const source = mutated("stale-reads", "`${cx.me} ${s.reads}`", "s.reads");
  const reasons = await counterexample("stale-reads", source);
  assert.match(reasons, /Its write changed nothing/);
  assert.doesNotMatch(reasons, /overtook/);
});

test("an add that is acknowledged before the store has it is refused", async () => {
  const story = await counterexample("compare-and-swap", mutated("compare-and-swap", "await add(", "add("));
  assert.match(story, /the add is done[^]*n0 read 0, but after the adds that it had confirmed, the sum should be 1/);
});

test("a text must survive a long uptime, and refuse edits beyond its end", async () => {
  const adding = await assess("text", mutated("text", "Math.max(s.newest, event.newest)", "s.newest + event.newest"));
  assert.match(adding.unmet.join("\n"), /grows with every message/);
  const unchecked = await explain(mutated("text", "end > shown.length", "false"), task("text"));
  assert.match(unchecked.text, /acknowledged "delete 1 at 1" but removed 0 characters/);
});

/** @type {(name: string, source: string) => Promise<string>} */
const causeOf = async (name, source) => (await calls.shrink({ language: "javascript", source }, task(name).options)).story.at(-1).text;

test("an RGA without a Lamport clock is told which character is misplaced", async () => {
  assert.match(await causeOf("text", mutated("text", "Math.max(s.newest, event.newest)", "s.newest")), /^Possible cause.*'.' is misplaced/u);
});

test("a merge is not blamed for what a timer did, nor with certainty for what a message lacked", async () => {
  assert.match(await causeOf("or-set", mutated("or-set", 'case "timer":', 'case "timer":\n s.adds = {};')), /^Cause.* in a timer/);
  assert.match(await causeOf("or-set", mutated("or-set", "adds: s.adds, seen: s.seen", "adds: {}, seen: {}")), /^Possible cause: the marked step leaves n\d's value/);
});

test("a slow node is told so, and a wrong one is not", async () => {
  const { options, start } = task("one-per-node");
  const slow = { language: "javascript", source: mutated("one-per-node", /\b200\b/g, "5000") };
  const { failed, late, firstFailure } = await calls.explore(slow, options, 5);
  assert.ok(failed > 0 && late === failed, `${late} of ${failed}`);
  const report = await calls.test(slow, { ...options, seed: firstFailure });
  assert.match(report.late.sentence, /^Correct, but too slow: the nodes needed [\d.]+ s .* the deadline is \d s\.$/);
  assert.match(report.summary.join("\n"), /^cause .*too slow/m);
  assert.equal((await calls.test({ language: "javascript", source: start.javascript }, options)).late, null);
});

test("the starting code of the task on laws breaks each of them", async () => {
  const { unmet } = await examineStart("three-laws");
  assert.deepEqual(unmet.map((reason) => reason.match(/is not (\w+)/)?.[1]), ["idempotent", "commutative", "associative"]);
});

test("the starting code of the task on trade-offs is measured, and misses a goal of each counter", async () => {
  const { unmet, table } = await examineStart("locks");
  assert.deepEqual([...new Set(unmet.map((reason) => reason.split("`")[1]))], ["likes", "orders", "invoices"]);
  assert.equal(table.rows.length, 3);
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
