// The size law: with fixed replicas and keys, states and deltas are as large after 10,000 edits as after 1,000.
// An exception must really grow, and the declaration of its class must say that it "keeps history".
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as quipu from "quipu-crdt";

/** @typedef {(replica: any, turn: number) => unknown} Edit */

/** @param {number} turn */
const key = (turn) => `key-${turn % 10}`;
/** @type {Edit} */
const toggle = (flag, turn) => (turn % 2 ? flag.enable() : flag.disable());
/** @type {Edit} */
const addOrDelete = (set, turn) => (turn % 7 ? set.add(key(turn)) : set.delete(key(turn)));
/** @type {Edit} */
const countByKey = (map, turn) => map.add(key(turn), 1 + (turn % 4));

/** @type {[string, Edit][]} */
const FLAT = [
  ["AmountCounter", (sum, turn) => sum.add(turn % 2 ? 250n : -99n)],
  ["BoundedCounter", (stock, turn) => (turn % 6 < 3 ? stock.increment(2) : stock.decrement(1))],
  ["Cart", (cart, turn) => cart.setQuantity(key(turn), turn % 7)],
  ["DayCounter", (events, turn) => events.add(1, turn * 900_000)],
  ["Document", (document, turn) => document.set([key(turn)], { done: turn % 7 === 0, rank: turn % 9 })],
  ["DwFlag", toggle],
  ["EwFlag", toggle],
  ["GCounter", (counter) => counter.increment()],
  ["GSet", (set, turn) => set.add(key(turn))],
  ["HourCounter", (events, turn) => events.add(1, turn * 15_000)],
  ["HyperLogLog", (sketch, turn) => sketch.add(key(turn))],
  ["LwwRegister", (register, turn) => register.set(key(turn))],
  ["MinuteCounter", (events, turn) => events.add(1, turn * 250)],
  ["MvRegister", (register, turn) => register.set(key(turn))],
  ["OrSet", addOrDelete],
  ["Parts", (page, turn) => (turn % 2 ? countByKey(page.views, turn) : addOrDelete(page.tags, turn))],
  ["PnCounter", (counter, turn) => counter.add(turn % 2 ? 2 : -1)],
  ["PnCounterMap", countByKey],
  ["PnCounterMap", (map, turn) => (turn % 7 ? countByKey(map, turn) : map.delete(key(turn)))],
  ["RegisterMap", (map, turn) => map.set(key(turn), key(turn % 7))],
  ["RwSet", addOrDelete],
  ["SetMap", (map, turn) => map.add(key(turn), key(turn % 7))],
  ["VersionVector", (versions) => versions.next()],
];

/** @type {[string, Edit][]} */
const HISTORY = [
  ["Cart", countByKey],
  ["CounterMap", countByKey],
  ["Document", (document, turn) => (turn < 10 ? document.setCounter([key(turn)]) : document.increment([key(turn)], 1))],
  ["ResettableCounter", (counter, turn) => counter.add(turn % 2 ? 2 : -1)],
  ["Text", (text, turn) => (turn % 2 ? text.delete(0, 1) : text.insert(0, String((turn * turn) % 9973).slice(-1)))],
];

/**
 * @param {string} type
 * @param {string} name
 */
function create(type, name) {
  if (type === "AmountCounter") return new quipu.AmountCounter(name, "EUR", 2, 1);
  if (type === "Parts") return new quipu.Parts({ views: quipu.PnCounterMap, tags: quipu.OrSet }, name, 1);
  return new quipu[type](name, 1);
}

/**
 * Lets three replicas take turns to edit, and compares their sizes after 1,000 and 10,000 edits.
 *
 * @param {string} type
 * @param {Edit} edit
 */
function measure(type, edit) {
  const replicas = ["a", "b", "c"].map((name) => create(type, name));
  let largestDelta = 0;
  for (const replica of replicas) {
    replica.observe(({ delta, local }) => {
      if (!local) return;
      largestDelta = Math.max(largestDelta, delta.length);
      for (const other of replicas) if (other !== replica) other.join(delta);
    });
  }

  let turn = 0;
  const [early, late] = [1000, 10_000].map((edits) => {
    for (; turn < edits; turn++) edit(replicas[turn % 3], turn);
    return [replicas[0].encode().length, largestDelta];
  });
  assert.ok(largestDelta > 0, "the edits change nothing");

  // Larger numbers take a few more bytes. Growth with each edit would be tenfold.
  const isFlat = late.every((bytes, at) => bytes <= 1.5 * early[at] + 8);
  return { isFlat, report: `state and delta take ${early} bytes, and later ${late}` };
}

test("the size of every class is checked", () => {
  const classes = Object.keys(quipu).filter((name) => /^(?!Shared)[A-Z]/.test(name));
  assert.deepEqual(new Set([...FLAT, ...HISTORY].map(([type]) => type)), new Set(classes));
});

for (const [type, edit] of FLAT) {
  test(`${type} stays flat`, () => {
    const { isFlat, report } = measure(type, edit);
    assert.ok(isFlat, report);
  });
}

for (const [type, edit] of HISTORY) {
  test(`${type} keeps history, and says so`, () => {
    const { isFlat, report } = measure(type, edit);
    assert.ok(!isFlat, `the exception is not needed: ${report}`);

    const declarations = readFileSync(new URL("../dist/quipu_js.d.ts", import.meta.url), "utf8");
    const end = declarations.indexOf(`export class ${type} `);
    assert.match(declarations.slice(declarations.lastIndexOf("/**", end), end), /keeps history/);
  });
}
