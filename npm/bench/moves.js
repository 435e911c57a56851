// Compares 2,000 moves among 1,000 todos with Loro's movable list: `npm run bench:moves`.
//
// Each move is a change of its own, with an encoded delta. Times are CPU time, as medians of interleaved rounds.
import assert from "node:assert/strict";
import { LoroDoc, LoroMap } from "loro-crdt";
import { Document } from "quipu-crdt";
import { generator } from "../tests/random.js";

const ITEMS = 1000;
const MOVES = 2000;
const ROUNDS = Number(process.env.ROUNDS ?? 5);

/**
 * @typedef {object} List
 * @property {() => Uint8Array} fill creates the todos, and returns the state
 * @property {(from: number, to: number) => Uint8Array} move
 * @property {(delta: Uint8Array) => unknown} receive
 * @property {() => unknown} read returns all todos as plain values
 */

const todos = Array.from({ length: ITEMS }, (_, index) => ({ title: `todo ${index}`, done: false }));
const random = generator(1);
const moves = Array.from({ length: MOVES }, () => [random(ITEMS), random(ITEMS)]);
const expected = [...todos];
for (const [from, to] of moves) expected.splice(to, 0, ...expected.splice(from, 1));

/** @returns {List} */
function quipu() {
  const document = new Document();
  return {
    fill: () => document.set(["todos"], todos),
    move: (from, to) => document.move(["todos", from], to),
    receive: (delta) => document.join(delta),
    read: () => document.value.todos,
  };
}

/** @returns {List} */
function loro() {
  const document = new LoroDoc();
  const list = document.getMovableList("todos");
  /** @type {Uint8Array} */
  let latest;
  document.subscribeLocalUpdates((/** @type {Uint8Array} */ update) => (latest = update));
  return {
    fill() {
      for (const todo of todos) {
        const item = list.pushContainer(new LoroMap());
        for (const [key, value] of Object.entries(todo)) item.set(key, value);
      }
      return document.export({ mode: "snapshot" });
    },
    move(from, to) {
      list.move(from, to);
      document.commit();
      return latest;
    },
    receive: (delta) => document.import(delta),
    read: () => list.toJSON(),
  };
}

/**
 * Returns the milliseconds for all moves, and checks the resulting order.
 *
 * @param {List} list
 * @param {(move: number[], index: number) => unknown} change
 */
function timed(list, change) {
  const before = process.cpuUsage();
  moves.forEach(change);
  const { user, system } = process.cpuUsage(before);

  assert.deepEqual(list.read(), expected);
  return (user + system) / 1000;
}

/**
 * @param {() => List} create
 * @returns {Record<string, number>}
 */
function measure(create) {
  const [writer, receiver, page] = [create(), create(), create()];
  receiver.receive(writer.fill());
  page.fill();

  /** @type {Uint8Array[]} */
  const deltas = [];
  return {
    "made": timed(writer, ([from, to]) => deltas.push(writer.move(from, to))),
    "received": timed(receiver, (_, index) => receiver.receive(deltas[index])),
    "made, with a read of the list after each": timed(page, ([from, to]) => {
      page.move(from, to);
      page.read();
    }),
  };
}

/** @param {number[]} numbers */
const median = (numbers) => numbers.sort((a, b) => a - b)[numbers.length >> 1];

const rounds = Array.from({ length: ROUNDS }, () => [measure(quipu), measure(loro)]);
console.log("| 2,000 moves | quipu-crdt | Loro | ratio |\n|---|---|---|---|");
for (const kind of Object.keys(rounds[0][0])) {
  const [ours, theirs] = [0, 1].map((side) => median(rounds.map((round) => round[side][kind])));
  console.log(`| ${kind} | ${ours.toFixed(0)} ms | ${theirs.toFixed(0)} ms | ${(ours / theirs).toFixed(2)} |`);
}
