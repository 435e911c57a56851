// @ts-check
// A program means the same before and after the rewriter. Each one runs in Node and in a simulated node, and both must print the same.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as idle } from "node:timers/promises";
import { runInNewContext } from "node:vm";

import { generator } from "../../crates/quipu-lessons/runtimes/js/runtime/random.js";
import { calls } from "./engine.mjs";

/** Returns what a program passes to `log` in Node. */
async function native(/** @type {string} */ source) {
  /** @type {string[]} */
  const lines = [];
  runInNewContext(source, { log: (/** @type {any[]} */ ...items) => lines.push(JSON.stringify(items)), queueMicrotask });
  await idle();
  return lines;
}

/** Runs a program as the top level of one node. */
function simulate(/** @type {string} */ source) {
  const whole = `${source}\n;function log(...items) { console.log(JSON.stringify(items)); } function node() {}`;
  return calls.test({ language: "javascript", source: whole }, { workload: "g-counter", nodeCount: 1, rate: 1, timeLimit: 1, quietTime: 1 });
}

/** Returns what a program passes to `log` in the simulator. */
async function simulated(/** @type {string} */ source) {
  const { problem, console } = await simulate(source);
  assert.equal(problem, null, `${problem?.message}\n${source}`);
  return console.map((/** @type {{ text: string }} */ { text }) => text);
}

const STYLES = {
  "no semicolons": `async function f() {
    let a = log
    await 1
    const b = [1]
    await b
    for (const x of b) log(x)
    do log(a === log); while (false) log("after")
    let i = 0
    i++
    ;[...b].forEach((x) => log(x, i))
    return
    await log("never")
  }
  const g = async () => {}
  [1].forEach(f)`,
  "minified code": "async function f(a){for(;a--;)if(a)await a;else return[...'ab',await(a)];while(0);}f(2).then(async x=>log(x,typeof await[...x]))",
  comments: "const f = async /* => ( */ (a /* ) */) /* => */ => // {\n await /* x */\n a // end\nasync /* ( */ function /* * */ g() {} f(1).then(log) // last",
  "keywords in strings and as names": "const o = { async: 1, await: 2, arguments: 3, async async() { return `await ${await this.await}${/async [(]/.source}` } }; const async = (x) => x; o.async().then(log); log(async(o.arguments))",
  "super in methods": `class A { async f(x) { return [this.v, x] } get g() { return this.v } set s(x) { this.v = x } static async t() { return this.name } }
  class B extends A {
    async f(x) { await 0; super.s = 5; return [await super.f(x), super.g, await (async () => super["f"](2))()] }
    field = async () => super.g
    static async t() { return super.t() }
  }
  const b = new B(); b.f(1).then(log).then(b.field).then(log); B.t().then(log)
  const o = { __proto__: { m: () => 7 }, async m() { return super.m() + 1 } }; o.m().then(log)`,
  "private members, computed names and static blocks": `class A {
    #n = 1
    async #add(x) { return this.#n += await x }
    x
    async ["a" + "b"]() { return this.#add(2) }
    y = 1
    async *[Symbol.asyncIterator]() { yield this.#n }
    static { for (const x of [1]) log(x) }
  }
  const a = new A(); a.ab().then(async () => { for await (const n of a) log(n) })`,
  "this, arguments and new.target": `function F() { this.f = async (x) => { await 0; return [arguments[0], x, new.target === F, this.v, await (async () => ({ arguments }).arguments.length)()] }; this.v = 3 }
  new F(1).f(2).then(log); (async function () { log([...arguments], this) }).call("self", 1, 2)`,
  parameters: `async function f(a, { b }, c = a + 1, ...d) { var a; return [a, b, c, d] }
  const g = async (a, b = 2, ...c) => [a, b, c]; const h = async ({ x }) => ({ x })
  log(f.length, f.name, g.length, g.name); f(1, { b: 2 }).then(log); f().catch((e) => log(e.name)); g().then(log); g(1, 3, 4).then(log); h().catch((e) => log(e.name))`,
  "hoisting and recursion": "f(2).then(log); async function f(n) { return n ? await (async function g(k) { return k ? g(k - 1) : f(n - 1) })(1) + 1 : 0 }",
  "precedence of await": "(async () => { log(await 1 + 2, -await 3, (await 2) ** 2, await await 4, !await 0 ? await 1 : 2, (await { a: 1 })?.a, new (await Array)(1).length) })()",
  "labels, switch and dangling else": `a: for (let i = 0; i < 3; i++) b: for (const j in [1, 2]) { switch (i) { case 0: continue a; case 1: log(j); continue b; default: break a } }
  if (0) for (;;) if (1) log(1); else log(2); else log(3)`,
  "destructuring with rest": "let a, b; [a, ...b] = [1, 2, 3]; for ([a, ...b] of [[4, 5]]) log(a, b); ({ a = 9, ...b } = { c: 1 }); log(a, b, [, ...[1]])",
  "undeclared variables": "total = 0; for (n of [1, 2]) total += n; [x, { y = 2 }] = [1, {}]; log(total, x, y)",
  "names like those of the runtime": "const $runtime = 1, $task = 2, $runtime_0 = 3; (async (a) => { for (const x of [...[a]]) log(await $runtime, $task, $runtime_0) })(1)",
  "a function named merge": "const merge = (a, b) => a + b; log(merge(1, 2), [1, 2].reduce(merge), { merge }.merge(2, 3), merge?.(1, 1))",
  generators: "function* g() { const x = yield 1; yield* [x] } (async () => { const i = g(); log(i.next(), await i.next(5)) })()",
  "async generators": `async function* g() { try { log(yield await 1); yield; yield* h(); yield* [Promise.resolve(4)]; yield 5 } finally { await 0; log("closed") } }
  async function* h() { yield Promise.resolve(2); yield 3 }
  (async () => {
    outer: for (const _ of [1, 2]) inner:
      for await (const x of g()) { if (x === 2) continue inner; log(x); if (x === 4) continue outer }
    let y; for await ({ y } of [Promise.resolve({ y: 1 })]) log(y)
    const i = h(); log(await Promise.all([i.next(), i.next(), i.next()]))
    try { for await (const _ of (async function* () { throw "thrown" })()); } catch (e) { log(e) }
  })()`,
  "the order of callbacks": `let wake; const p = new Promise((r) => { wake = r }); (async () => { await p; log("woken") })(); wake(); log("first")
  Promise.resolve().then(() => log(1)).then(() => log(2)).then(() => log(3)).then(() => log(4)); (async () => p)().then(() => log("returned")); queueMicrotask(() => log("queued"))`,
  "a shared request": "let open = null; const get = () => (open ??= (async () => { await 0; open = null })()); get().then(() => log(open))",
  "combinators and thenables": `(async () => {
    log(await { then: (r) => r(1) }, await Promise.allSettled([1, Promise.reject(2)]), await Promise.race([new Promise(() => {}), 3]), await Promise.all(new Set([4])))
    await Promise.any([]).catch((e) => log(e.name, e.errors)); await Promise.resolve(5).finally(async () => { await 0; log("finally") }).then(log)
    log(await new Promise((resolve, reject) => { resolve(Promise.resolve(6)); reject(7) }))
  })()`,
  "prototypes and errors": `function A() {} A.prototype.toString = function () { return "a" }; class E extends Error { constructor() { super("m"); this.name = "E" } }
  class L extends Array {} log(\`\${new A()}\`, String(new E()), new L(1, 2).length, 1_0n.toString(), new Date(0).toISOString())`,
  "a hashbang and CRLF": "#!/usr/bin/env node\r\n'use strict'\r\nasync function f() {\r\n  await log(1)\r\n}\r\nf()",
};

for (const [style, source] of Object.entries(STYLES)) {
  test(`the meaning is kept: ${style}`, async () => {
    const expected = await native(source);
    assert.notEqual(expected.length, 0);
    assert.deepEqual(await simulated(source), expected);
  });
}

/** Returns a program of concurrent async functions, with random constructs and statement separators. */
function randomProgram(/** @type {number} */ seed) {
  const random = generator(seed);
  let count = 0;
  /** @type {(choices: (() => string)[]) => string} */
  const pick = (choices) => choices[Math.floor(random() * choices.length)]();
  /** @type {(depth: number) => string} */
  const value = (depth) => depth === 0 ? `${++count}` : pick([
    () => `await ${value(depth - 1)}`,
    () => `await\n(async () => {${block(depth - 1)}})()`,
    () => `await(async x=>${value(depth - 1)})()`,
    () => `await { async m() {${block(depth - 1)}} }.m().finally(() => log(${++count}))`,
    () => `await Promise.all([...[${value(depth - 1)}], (async function () { return Promise.resolve(${value(depth - 1)}) })()])`,
  ]);
  /** @type {(depth: number) => string} */
  const statement = (depth) => depth === 0 ? `log(${++count})` : pick([
    () => `log(${value(depth)})`,
    () => `await ${value(depth - 1)}`,
    () => `var v = ${value(depth - 1)}`,
    () => `for (const i of [...[1, 2]]) ${statement(depth - 1)}`,
    () => `do {${block(depth - 1)}} while (false)`,
    () => `if (${value(depth - 1)}) ${statement(depth - 1)}\nelse ${statement(depth - 1)}`,
    () => `try { await Promise.reject(${++count}) } catch {${block(depth - 1)}} finally { log(${++count}) }`,
  ]);
  const separator = () => pick([() => "\n", () => ";\n", () => " // await\n", () => "/*\n*/"]);
  /** @type {(depth: number) => string} */
  const block = (depth) => statement(depth) + separator() + statement(depth);
  return [1, 2, 3].map(() => `void (async () => {${block(3)}})()`).join("\n");
}

test("the meaning of random programs is kept", async () => {
  for (let seed = 0; seed < 150; seed++) {
    const source = randomProgram(seed);
    assert.deepEqual(await simulated(source), await native(source), `seed ${seed}:\n${source}`);
  }
});

test("errors keep their line", async () => {
  for (const [style, source] of Object.entries(STYLES)) {
    const { problem } = await simulate(`${source}\n;missing();`);
    assert.equal(problem?.line, source.split("\n").length + 1, style);
  }
  /** @type {[string, RegExp][]} */
  const mistakes = [
    ["function f() { await g(); }", /only possible in an `async`/], ["let a; let a;", /already been declared/],
    ["export const a = 1;", /import or export/], ["const f = () => Promise.resolve().then(f); f();", /never ends/],
  ];
  for (const [source, message] of mistakes) assert.match((await simulate(source)).problem?.message, message);
});

test("timers and clocks use virtual time, and UUIDs come from the seed", async () => {
  const source = `const start = Date.now();
    clearTimeout(setTimeout(log, 5, "cleared"));
    const timer = setInterval(() => log(performance.now() - start), 40);
    new Promise((resolve) => setTimeout(resolve, 100)).then(() => { clearInterval(timer); log(new Date() - start); });`;
  assert.deepEqual(await simulated(source), ["[40]", "[80]", "[100]"]);
  const uuids = "log(crypto.randomUUID()); log(crypto.randomUUID());";
  const [first, second] = await simulated(uuids);
  assert.match(first, /^\["[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}"\]$/);
  assert.notEqual(first, second);
  assert.deepEqual(await simulated(uuids), [first, second]);
});
