// Compares one tick in a list of 1,000 todos with Yjs: `npm run bench:todos`.
//
// Each replica has a subscriber that gets the whole list as plain values, which is `toJSON` in Yjs. Times are CPU time,
// as medians of interleaved rounds.
import assert from "node:assert/strict";
import * as Y from "yjs";
import { Document } from "quipu-crdt";

const ITEMS = 1000;
const TICKS = 300;
const ROUNDS = 7;

/** @typedef {{ title: string, done: boolean }} Todo */

/**
 * @typedef {object} List
 * @property {() => Uint8Array} fill creates the todos, and returns the state
 * @property {(index: number) => Uint8Array} tick
 * @property {(delta: Uint8Array) => unknown} receive
 * @property {(show: (todos: Todo[]) => void) => unknown} subscribe
 */

const todos = Array.from({ length: ITEMS }, (_, index) => ({ title: `todo ${index}`, done: false }));

/**
 * @param {number} moves the number of moves before the first tick
 * @returns {List}
 */
function quipu(moves) {
  /** @type {Document<{ todos: Todo[] }>} */
  const document = new Document();
  return {
    fill() {
      document.set(["todos"], todos);
      for (let move = 0; move < moves; move++) document.move(["todos", (move * 7) % ITEMS], (move * 389) % ITEMS);
      return document.encode();
    },
    tick: (index) => document.set(["todos", index, "done"], true),
    receive: (delta) => document.join(delta),
    subscribe(show) {
      show(document.value.todos);
      document.subscribe(() => show(document.value.todos));
    },
  };
}

/** @returns {List} */
function yjs() {
  const document = new Y.Doc();
  /** @type {Y.Array<Y.Map<unknown>>} */
  const list = document.getArray("todos");
  /** @type {Uint8Array} */
  let latest;
  document.on("update", (/** @type {Uint8Array} */ update) => (latest = update));
  return {
    fill() {
      list.push(todos.map((todo) => new Y.Map(Object.entries(todo))));
      return latest;
    },
    tick(index) {
      list.get(index).set("done", true);
      return latest;
    },
    receive: (delta) => Y.applyUpdate(document, delta),
    subscribe(show) {
      show(list.toJSON());
      list.observeDeep(() => show(list.toJSON()));
    },
  };
}

/**
 * Returns the milliseconds for each tick, and checks that the subscriber has seen all ticks.
 *
 * @param {List} list
 * @param {(tick: number) => unknown} change
 */
function timed(list, change) {
  /** @type {Todo[]} */
  let shown = [];
  list.subscribe((value) => (shown = value));

  const before = process.cpuUsage();
  for (let tick = 0; tick < TICKS; tick++) change(tick);
  const { user, system } = process.cpuUsage(before);

  assert.equal(shown.filter(({ done }) => done).length, TICKS);
  return (user + system) / 1000 / TICKS;
}

/** @param {() => List} create */
function measure(create) {
  const [writer, reader] = [create(), create()];
  reader.receive(writer.fill());

  /** @type {Uint8Array[]} */
  const deltas = [];
  const local = timed(writer, (tick) => deltas.push(writer.tick((tick * 37) % ITEMS)));
  return { local, remote: timed(reader, (tick) => reader.receive(deltas[tick])) };
}

/** @param {number[]} numbers */
const median = (numbers) => numbers.sort((a, b) => a - b)[numbers.length >> 1];

console.log("| tick | earlier moves | quipu-crdt | Yjs | ratio |\n|---|---|---|---|---|");
for (const moves of [0, 100]) {
  const rounds = Array.from({ length: ROUNDS }, () => [measure(() => quipu(moves)), measure(yjs)]);
  for (const kind of /** @type {const} */ (["local", "remote"])) {
    const [ours, theirs] = [0, 1].map((side) => median(rounds.map((round) => round[side][kind])));
    console.log(`| ${kind} | ${moves} | ${ours.toFixed(2)} ms | ${theirs.toFixed(2)} ms | ${(ours / theirs).toFixed(2)} |`);
  }
}
