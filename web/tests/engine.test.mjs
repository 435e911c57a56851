// The engine: learners' nodes are deterministic, their errors have lines, and built-in nodes run as in `quipu test`.

import assert from "node:assert/strict";
import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { program as installed } from "../../npm/tests/programs.js";
import { Store } from "../engine/manual/store.js";
import { readTasks } from "../site/tasks.mjs";
import { calls, download, startPython } from "./engine.mjs";
import { compare, inFolder, run } from "./native.mjs";

const javascript = (source) => ({ language: "javascript", source });
const python = (source) => ({ language: "python", source });
const LOAD = { workload: "g-counter", timeLimit: 2, quietTime: 1, seed: 7 };

const GOSSIP = `
async function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") { s.counts = {}; cx.after(50 + 50 * cx.random(), "tell"); }
  if (event.type === "timer") { cx.peers.forEach((peer) => cx.send(peer, { type: "merge", counts: s.counts })); cx.after(100, "tell"); }
  if (event.type === "merge") for (const n in event.counts) s.counts[n] = Math.max(s.counts[n] ?? 0, event.counts[n]);
  if (event.type === "add") { s.counts[cx.me] = (s.counts[cx.me] ?? 0) + event.delta; cx.reply(event, { type: "add_ok" }); }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: Object.values(s.counts).reduce((a, b) => a + b, 0) });
}`;

test("the same seed gives the same run, and another seed another one", async () => {
  const options = { ...LOAD, nemesis: ["partition", "kill"], nemesisInterval: 0.5 };
  const [one, again, other] = [await calls.test(javascript(GOSSIP), options), await calls.test(javascript(GOSSIP), options),
    await calls.test(javascript(GOSSIP), { ...options, seed: 8 })];
  assert.equal(one.problem, null);
  assert.deepEqual(again, one);
  assert.notEqual(other.page, one.page);
});

test("code outside `node` belongs to one node, and ends with it", async () => {
  const source = `let count = 0;
    function node(event, cx) { if (event.type === "add") cx.state.count = count += event.delta; }`;
  const add = (at, node) => ({ at, node, request: { type: "add", delta: 1 } });
  const actions = [add(10, "n0"), add(20, "n1"), add(30, "n0"), { at: 40, kill: "n0" }, { at: 50, restart: "n0" }, add(60, "n0")];
  const { states, problem } = await calls.cluster(javascript(source), { nodeCount: 2, seed: 1, latency: 1, until: 100, actions });
  assert.equal(problem, null);
  assert.deepEqual(states.filter(({ node }) => node === "n0").map(({ state }) => state),
    [{}, { count: 1 }, { count: 2 }, null, {}, { count: 1 }]);
});

test("a cluster shows lost messages, stores and replies, and a repaired link works again", async () => {
  const source = `async function node(event, cx) {
    if (event.type === "add") { await cx.write("sum", event.delta); cx.send("n1", { type: "hello" }); cx.reply(event, { type: "add_ok" }); }
  }`;
  const add = (at) => ({ at, node: "n0", request: { type: "add", delta: at } });
  const actions = [add(10), { at: 100, cut: ["n1", "n0"] }, add(110), { at: 200, heal: ["n0", "n1"] }, add(210)];
  const trace = await calls.cluster(javascript(source), { nodeCount: 2, seed: 1, latency: 5, until: 300, actions });
  const peers = trace.messages.filter(({ kind }) => kind === "peer");
  assert.deepEqual(peers.map(({ arrived }) => arrived === null), [false, true, false]);
  assert.deepEqual(peers[0].body, { type: "hello" });
  assert.deepEqual(trace.states.filter(({ node }) => node === "seq-kv").map(({ state }) => state), [{ sum: 10 }, { sum: 110 }, { sum: 210 }]);
  assert.deepEqual(trace.replies.map(({ request, body }) => [request, body.type]), [[0, "add_ok"], [2, "add_ok"], [4, "add_ok"]]);
});

const MISTAKES = {
  "an endless loop": ["function node(event, cx) {\n  while (true) ;\n}", 2, /takes too long/],
  "an endless loop that catches errors": ["function node() {\n  while (true) {\n    try { for (;;) {} } catch {}\n  }\n}", 2, /takes too long/],
  "a reply without `await`": ["function node(event, cx) {\n  if (event.type === 'read')\n    cx.reply(event, { type: 'read_ok', value: cx.read('x', 0) });\n}", 3, /reply\.value must be plain data, but it is a Promise \(is an `await` missing\?\)/],
  "a misspelled field": ["async function node(event, cx) {\n  if (event.type === 'read') cx.reply(event, { type: 'read_ok', value: 1 + event.detla });\n}", 2, /reply\.value must be plain data, but it is NaN.* check the spelling/],
  "a field without a first value": ["async function node(event, cx) {\n  if (event.type === 'read') cx.reply(event, { type: 'read_ok', value: cx.state.sum += 1 });\n}", 2, /`cx\.state` starts empty/],
  "a sum without `await`": ["function node(event, cx) {\n  cx.write('x', cx.read('x', 0) + 1);\n}", 2, /a Promise, not its value; is an `await` missing/],
  "endless recursion": ["function node() {\n  return node();\n}", 2, /call stack/],
  "an exception": ["async function node(event, cx) {\n  const x = undefined;\n  x.y();\n}", 3, /TypeError/],
  "an exception after a wait": ["async function node(event, cx) {\n  await cx.sleep(5);\n  later();\n}", 3, /later is not defined/],
  "an exception in a function that nobody waits for": ["async function f(cx) {\n  await cx.sleep(5);\n  throw new Error('here');\n}\nfunction node(event, cx) { f(cx); }", 3, /here/],
  "a syntax error": ["async function node(event, cx) {\n  let a = ;\n}", 2, /Syntax error/],
  "a missing function": ["const x = 1;", null, /no function `node/],
  "a wrong reply": ["function node(event, cx) {\n  if (event.type === 'read')\n    cx.reply(event, { type: 'read_ok' });\n}", 3, /`value` is missing/],
  "a message that is no plain data": ["function node(event, cx) {\n  cx.send(cx.peers[0], { type: 'x', all: new Set([1]) });\n}", 2, /\[\.\.\.set\]/],
  "a message with the wrong object": ["function node(event, cx) {\n  cx.send(cx.peers[0], { type: 'x', counts: cx });\n}", 2, /message\.counts must be plain data, but it is the node's `cx`/],
  "a network": ["function node(event, cx) {\n  fetch('/');\n}", 2, /cx\.send/],
  "messages that multiply": ["function node(event, cx) {\n  for (const peer of cx.peers) cx.send(peer, { type: 'x' });\n}", null, /ever more messages/],
};

for (const [name, [source, line, message]] of Object.entries(MISTAKES)) {
  test(`${name} is reported with its line`, async () => {
    const { valid, problem } = await calls.test(javascript(source), LOAD);
    assert.equal(valid, false);
    assert.match(problem.message, message);
    assert.equal(problem.line, line);
  });
}

test("errors of services can be caught, and a timeout leaves open what happened", async () => {
  const source = `async function node(event, cx) {
    if (event.type !== "add") return;
    const codes = [];
    for (const ask of [() => cx.read("x"), () => cx.cas("x", 1, 2), () => cx.write("x", 1), () => cx.cas("x", 2, 3)]) {
      codes.push(await ask().then(() => "ok", (error) => error.code));
    }
    cx.state.codes = codes;
    cx.state.both = await Promise.all([cx.read("x", 0), cx.read("y", 5)]);
  }`;
  const actions = [{ at: 1, node: "n0", request: { type: "add", delta: 1 } }];
  const { states, problem } = await calls.cluster(javascript(source), { nodeCount: 1, seed: 1, latency: 5, until: 500, actions });
  assert.equal(problem, null);
  assert.deepEqual(states.filter(({ node }) => node === "n0").at(-1).state,
    { codes: ["key-does-not-exist", "key-does-not-exist", "ok", "precondition-failed"], both: [1, 5] });
  const slow = await calls.cluster(javascript(source), { nodeCount: 1, seed: 1, latency: 800, until: 9000, actions });
  assert.deepEqual(slow.states.find(({ node, state }) => node === "n0" && state.codes).state.codes, Array(4).fill("timeout"));
});

test("a refused swap has Maelstrom's text", async () => {
  const source = `async function node(event, cx) {
    if (event.type !== "add") return;
    await cx.write("x", { a: [1, null] });
    cx.state.text = await cx.cas("x", "old", 3).catch((error) => error.message);
  }`;
  const actions = [{ at: 1, node: "n0", request: { type: "add", delta: 1 } }];
  const { states } = await calls.cluster(javascript(source), { nodeCount: 1, seed: 1, latency: 5, until: 500, actions });
  const text = 'current value {"a" [1 nil]} is not "old"';
  assert.equal(states.filter(({ node }) => node === "n0").at(-1).state.text, text);

  const byHand = new Store();
  byHand.serve("n0", { type: "write", key: "x", value: { a: [1, null] } }, false);
  assert.equal(byHand.serve("n0", { type: "cas", key: "x", from: "old", to: 3 }, false).text, text);
});

test("the last persisted value is there after a crash", async () => {
  const source = `function node(event, cx) {
    if (event.type === "start") cx.state.sum = event.recovered ?? 0;
    if (event.type === "add") cx.persist(cx.state.sum += event.delta);
  }`;
  const add = (at) => ({ at, node: "n0", request: { type: "add", delta: 1 } });
  const actions = [add(10), add(20), { at: 50, kill: "n0" }, { at: 60, restart: "n0" }];
  const { states } = await calls.cluster(javascript(source), { nodeCount: 1, seed: 1, latency: 1, until: 100, actions });
  assert.deepEqual(states.at(-1).state, { sum: 2 });
});

test("the errors of stores that nobody catches are told with their line", async () => {
  const source = `async function node(event, cx) {
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: 0 });
  if (event.type === "add") await add(cx);
}
async function add(cx) {
  await cx.cas("sum", 0, 1);
}`;
  const { uncaught, refused, required } = await calls.test(javascript(source), { ...LOAD, nodeAvailability: 0.95 });
  assert.deepEqual(uncaught.map(({ line }) => line), [6]);
  assert.match(uncaught[0].message, /^`cas` failed: key does not exist\. .*`create`/);
  assert.equal(required, 0.95);
  assert.deepEqual(refused.map(({ kind, served }) => [kind, served]), [["add", 0], ["add", 0], ["add", 0]]);
  await startPython();
  const same = "async def node(event, cx):\n    if event['type'] == 'add':\n        await cx.cas('sum', 0, 1)\n    if event['type'] == 'read':\n        cx.reply(event, {'type': 'read_ok', 'value': 0})\n";
  const found = await calls.test(python(same), LOAD);
  assert.deepEqual(found.uncaught.map(({ line, message }) => [line, message]), [[3, uncaught[0].message]]);
});

test("the types of replies are known, so that a request without any can be named", async () => {
  const replies = async (/** @type {string} */ source) => (await calls.test(javascript(source), LOAD)).replies;
  assert.deepEqual(await replies("function node() {}"), []);
  assert.deepEqual((await replies(GOSSIP)).sort(), ["add_ok", "read_ok"]);
});

test("a node that allocates without end is stopped", async () => {
  const leaks = {
    "in a loop": "for (;;) cx.state.all.push(new Array(1e6).fill(0));",
    "with its methods": "for (;;) cx.state.all = cx.state.all.concat(cx.state.all, [1]);",
    "by spreading": "for (;;) cx.state.all = [...cx.state.all, ...cx.state.all, 1];",
    "with bytes": "for (;;) cx.state.all.push(new Uint8Array(1e7));",
    "with text": "for (;;) cx.state.all.push('x'.repeat(1e7));",
    "a little more at each event": "cx.state.all.push(Array.from({ length: 1e6 }, () => ({}))), cx.after(10, 'more');",
    "behind `catch`": "for (;;) try { cx.state.all.push(new Array(1e6).fill(0)); } catch { return; }",
  };
  for (const [how, code] of Object.entries(leaks)) {
    const source = `function node(event, cx) {\n  cx.state.all ??= [];\n  ${code}\n}`;
    const { problem } = await calls.test(javascript(source), LOAD);
    assert.match(problem.message, /more and more memory/, how);
    assert.equal(problem.isMemory, true);
    if (!code.includes("catch")) assert.equal(problem.line, 3, how);
  }
  await startPython();
  const { problem } = await calls.test(python("kept = []\nasync def node(event, cx):\n    while True:\n        kept.append(bytes(10 ** 8))\n"), LOAD);
  assert.match(problem.message, /more and more memory/);
});

test("a program reaches neither the worker nor the network, and shares nothing with other nodes", async () => {
  const ways = ["fetch('/')", "self.postMessage({})", "Function('return this')()", "(() => {}).constructor('return this')()", "(0, eval)('this')",
    "(async () => {}).constructor('return 1')()", "import('data:text/javascript,')", "indexedDB.open('x')", "globalThis.x", "JSON.shared = 1", "Object.prototype.x = 1",
    "Object.prototype.toString = 1", "Array.prototype.at = 1", "Object.defineProperty(Map.prototype, 'size', { value: 1 })",
    "Error.stackTraceLimit = 1", "arguments[1].constructor.prototype.persist = 1"];
  for (const way of ways) {
    const { problem } = await calls.test(javascript(`function node() {\n  ${way};\n}`), LOAD);
    assert.equal(problem?.line, 2, way);
  }
  const own = "function node(event, cx) { const error = new TypeError(); error.name = cx.me; cx.state.toString = 1; cx.state.name = error.name; }";
  assert.equal((await calls.test(javascript(own), LOAD)).problem, null);
  const search = "function node(event, cx) { if (RegExp.$1 || RegExp.input) throw new Error('shared'); /(n.)/.test(cx.me); }";
  assert.equal((await calls.test(javascript(search), LOAD)).problem, null);
  // The names of hidden objects are free.
  const free = "const name = 1, status = 2, fetch = 3;\nfunction node(event, cx) { cx.state.sum = name + status + fetch; }";
  assert.equal((await calls.test(javascript(free), LOAD)).problem, null);
  await startPython();
  for (const way of ["import js", "from pyodide.code import run_js"]) {
    assert.match((await calls.test(python(`async def node(event, cx):\n    ${way}\n`), LOAD)).problem.message, /^ImportError/);
  }
  for (const [head, common] of [["import json", "json"], ["", "type(cx)"], ["", "type(event)"], ["", "ServiceError"]]) {
    const shared = `${head}\nasync def node(event, cx):\n    common = ${common}\n    assert getattr(common, 'seen', cx.me) == cx.me\n    common.seen = cx.me\n`;
    assert.equal((await calls.test(python(shared), LOAD)).problem, null, common);
  }
  assert.match((await calls.test(python("def node(event, cx):\n    open('sum', 'w')\n"), LOAD)).problem.message, /no files/);
});

test("mistakes in Python have their line", async () => {
  await startPython();
  const cases = [
    ["async def node(event, cx):\n    while True:\n        pass\n", 2, /takes too long/],
    ["async def node(event, cx):\n    if event['type'] == 'read':\n        cx.reply(event, {'type': 'read_ok', 'value': cx.read('x', 0)})\n", 3, /coroutine is not JSON.*`await` missing/],
    ["async def node(event, cx):\n    x = cx.read('x', 0) + 1\n", 2, /`await` missing/],
    ["def node(event, cx):\n    cx.write('x', 1)\n    cx.state['y'] = 1\n", 2, /never awaited; is an `await` missing/],
    ["import time\ndef node(event, cx):\n    time.sleep(1)\n", 3, /`await cx\.sleep\(ms\)`/],
    ["async def node(event, cx):\n    await cx.sleep(5)\n    later()\n", 3, /NameError/],
    ["async def node(event, cx):\n    x = = 1\n", 2, /Syntax error/],
    ["async def node(event, cx):\n    if event['type'] == 'read':\n        cx.reply(event, {'type': 'read_ok'})\n", 3, /`value` is missing/],
  ];
  for (const [source, line, message] of cases) {
    const { problem } = await calls.test(python(source), LOAD);
    assert.match(problem.message, message);
    assert.equal(problem.line, line, problem.message);
  }
});

test("built-in nodes give the same results and pages as `quipu test`", () => compare(calls.test));

test("downloaded programs pass `quipu test --bin`", () => inFolder(async (folder) => {
  installed("python3");
  const tasks = readTasks().filter(({ name }) => ["compare-and-swap", "gossip"].includes(name));
  assert.equal(tasks.length, 2);
  for (const { name, solution, options } of tasks) {
    for (const [language, ending] of [["javascript", "js"], ["python", "py"]]) {
      const program = join(folder, `${name}.${ending}`);
      writeFileSync(program, download(solution[language], language));
      chmodSync(program, 0o755);
      const words = ["test", "-w", options.workload, "--node-count", "2", "--rate", "20", "--time-limit", "1", "--quiet-time", "1",
        "--seed", "1", "--out", join(folder, `${name}-${ending}`), "--bin", program];
      assert.match(run(words), /Everything looks good/);
    }
  }
}));
