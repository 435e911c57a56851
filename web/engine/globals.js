// @ts-check
// The globals that each node has for itself: console, clocks, timers and random numbers.
//
// They work as usual, but in virtual time and from the seed of the run.

import { Task } from "../../crates/quipu-lessons/runtimes/js/runtime/task.js";

/**
 * @typedef {object} Member The parts of a node that its globals use: see `member.js`.
 * @property {number} now
 * @property {() => number} random
 * @property {(items: any[]) => void} log
 * @property {(ms: number, task: Task) => void} wake
 */

/** @type {Record<string, (member: Member) => any>} */
const GLOBALS = {
  console: consoleOf,
  crypto: cryptoOf,
  Date: dateOf,
  Math: (member) => Object.create(Math, { random: { value: member.random } }),
  performance: (member) => ({ now: () => member.now }),
  queueMicrotask: () => (/** @type {() => void} */ action) => void Task.resolve().then(() => action()),
  setImmediate: (member) => (/** @type {Function} */ action, /** @type {any[]} */ ...args) =>
    startTimer(member, false, action, 0, ...args),
  setTimeout: (member) => startTimer.bind(null, member, false),
  setInterval: (member) => startTimer.bind(null, member, true),
  clearImmediate: () => (/** @type {Timer} */ timer) => stopTimer(timer),
  clearTimeout: () => (/** @type {Timer} */ timer) => stopTimer(timer),
  clearInterval: () => (/** @type {Timer} */ timer) => stopTimer(timer),
};

export const GLOBAL_NAMES = Object.keys(GLOBALS);

/**
 * Returns the globals of a node, in the order of `GLOBAL_NAMES`.
 * @param {Member} member
 */
export const globalsOf = (member) => Object.values(GLOBALS).map((create) => create(member));

/** @param {Member} member */
function consoleOf(member) {
  const log = (/** @type {any[]} */ ...items) => member.log(items);
  const assert = (/** @type {any} */ holds, /** @type {any[]} */ ...items) => {
    if (!holds) log("Assertion failed", ...items);
  };
  return { log, debug: log, info: log, warn: log, error: log, dir: log, table: log, trace: log, assert };
}

/** @param {Member} member */
function cryptoOf(member) {
  const below = (/** @type {number} */ limit) => Math.floor(member.random() * limit);
  const digit = (/** @type {string} */ kind) => (kind === "x" ? below(16) : 8 + below(4)).toString(16);
  return {
    randomUUID: () => "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replace(/[xy]/g, digit),
    /** @param {ArrayBufferView} array */
    getRandomValues(array) {
      const bytes = new Uint8Array(array.buffer, array.byteOffset, array.byteLength);
      bytes.set(bytes.map(() => below(256)));
      return array;
    },
  };
}

/**
 * Returns a `Date` whose clock shows the time since the start of the run.
 * @param {Member} member
 */
function dateOf(member) {
  const now = () => Math.floor(member.now);
  /** @param {any[]} args */
  function VirtualDate(...args) {
    if (!new.target) return String(new Date(now()));
    return Reflect.construct(Date, args.length > 0 ? args : [now()], new.target);
  }
  return Object.assign(VirtualDate, { now, parse: Date.parse, UTC: Date.UTC, prototype: Date.prototype });
}

/** @typedef {{ isActive: boolean } | null | undefined} Timer */

/**
 * @param {Member} member
 * @param {boolean} repeats
 * @param {Function} action
 * @param {number} [ms]
 * @param {any[]} args
 * @returns {Timer}
 */
function startTimer(member, repeats, action, ms, ...args) {
  const timer = { isActive: true };
  const schedule = () => {
    const due = new Task();
    member.wake(Math.max(0, Number(ms) || 0), due);
    due.then(() => {
      if (!timer.isActive) return;
      if (repeats) schedule();
      action(...args);
    });
  };
  schedule();
  return timer;
}

/** @param {Timer} timer */
function stopTimer(timer) {
  if (timer) timer.isActive = false;
}
