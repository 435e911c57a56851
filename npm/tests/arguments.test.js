// Every method checks its arguments, and bytes are accepted in every usual form.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import * as quipu from "quipu-crdt";

/** For each declared type, a value that it accepts, and values that it does not. */
const samples = {
  string: ["a@1", [42, {}, ["a"], Symbol("a")]],
  number: [0, ["1", NaN, Infinity, 0.5, 2 ** 53, 1n]],
  bigint: [1n, [1, "1", 2n ** 127n]],
  boolean: [true, [1, "true"]],
  BytesInput: [Uint8Array.of(1), ["bytes", 3, {}, [256], Promise.resolve()]],
  "BytesInput[]": [[], [Uint8Array.of(1), ["a"], {}]],
  CartOrder: [{ id: "a@1:1", due: [] }, ["a@1:1", { id: "a@1:1" }, { id: "a@1:1", due: [null] }]],
  Path: [["a"], ["a", [-1], [null], [0.5], {}]],
  Json: [1, [undefined, new Date(), { a: () => 1 }]],
};

/** The declarations without the type parameters of `Document`. */
const declarations = readFileSync(new URL("../dist/classes.d.ts", import.meta.url), "utf8")
  .replace(/(?<=class Document)<.*>|<Steps extends Path>/g, "")
  .replaceAll("[...Steps]", "Path")
  .replaceAll("ValueAt<Shape, Steps, Json>", "Json");
const create = (name) => (name === "AmountCounter" ? new quipu.AmountCounter("a", "EUR", 2) : new quipu[name]());

for (const [, name, body] of declarations.matchAll(/^export class (\w+) .*?\{\n(.*?)^\}/gms)) {
  test(`${name}: a wrong argument is a TypeError that names it`, () => {
    const replica = create(name);
    const methods = [...body.matchAll(/^ +(static )?(\w+)\((.+)\)[:;]/gm)];
    assert.ok(methods.length >= 3);
    for (const [, isStatic, method, list] of methods) {
      const parameters = [...list.matchAll(/(\w+)(\??): ([\w[\]]+)/g)].filter(([, , , type]) => type !== "unknown");
      const call = (values) => (method === "constructor" ? new quipu[name](...values) : (isStatic ? quipu[name] : replica)[method](...values));
      parameters.forEach(([, parameter, isOptional, type], index) => {
        for (const wrong of [...samples[type][1], ...(isOptional || type === "Json" ? [] : [undefined, null])]) {
          const values = parameters.map(([, , , type], other) => (other === index ? wrong : samples[type][0]));
          assert.throws(() => call(values), { name: "TypeError", message: new RegExp(`^${parameter}: `) }, `${method}(${parameter})`);
        }
      });
    }
    assert.deepEqual(replica.encode(), create(name).encode());
  });
}

test("a number outside of its range is named", () => {
  const text = new quipu.Text();
  text.insert(0, "hello");
  assert.throws(() => text.insert(-1, "x"), { name: "TypeError", message: "at: -1 is negative" });
  assert.throws(() => text.delete(0, 2 ** 32), { name: "RangeError", message: "end: 4294967296 is beyond the end of the text at 5" });
  assert.throws(() => text.set("x", 2), { name: "RangeError", message: /^caret: 2/ });
  assert.throws(() => new quipu.Cart().add("milk", 2 ** 32), { name: "TypeError", message: "quantity: 4294967296 is too large" });
  assert.throws(() => new quipu.AmountCounter("a", "EUR", 256), { name: "TypeError", message: /^decimals/ });
  assert.equal(text.value, "hello");
});

test("the methods that are written in JavaScript check their arguments too", () => {
  const [text, parts] = [new quipu.Text(), new quipu.Parts({ text: quipu.Text })];
  const calls = [
    ["listener", () => text.subscribe()],
    ["listener", () => parts.observe({})],
    ["field", () => text.bind(null)],
    ["changes", () => text.edit("a")],
    ["changes[0].from", () => text.edit([null])],
    ["changes[0].insert", () => text.edit([{ from: 0, insert: 1 }])],
    ["changes[1].from", () => text.edit([{ from: 0, to: 2 }, { from: 1 }])],
    ["options", () => text.edit([], 1)],
    ["selection.anchor", () => text.edit([], { selection: 1 })],
    ["shape", () => new quipu.Parts()],
    ["shape", () => new quipu.Parts({ value: quipu.Text })],
    ["shape.a", () => new quipu.Parts({ a: new quipu.Text() })],
    ["shape.a", () => new quipu.Parts({ a: () => parts })],
    ["bytes", () => parts.join("a")],
    ["version", () => parts.since()],
  ];
  for (const [name, call] of calls) assert.throws(call, (error) => error instanceof TypeError && error.message.startsWith(`${name}: `), name);
});

test("bytes can be a buffer, a view of a part of one, or a list, also of another realm", () => {
  const delta = new quipu.Cart().add("milk");
  const padded = Uint8Array.of(9, ...delta, 9).buffer;
  const foreign = runInNewContext("Uint8Array.from(delta)", { delta });
  const forms = [delta.slice().buffer, new DataView(padded, 1, delta.length), new Int8Array(padded, 1, delta.length), Buffer.from(delta)];
  for (const bytes of [...forms, [...delta], foreign, foreign.buffer]) {
    const cart = new quipu.Cart();
    assert.deepEqual([cart.join(bytes), cart.quantity("milk")], [true, 1]);
  }
});
