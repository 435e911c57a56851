// @ts-check
// "Be the network" without a browser: the buttons of a topic's figure, and the verdict after pressing them.

import assert from "node:assert/strict";

import { generator } from "../../crates/quipu-lessons/runtimes/js/runtime/random.js";
import { REQUESTS } from "../site/cluster/actions.js";
import { prepare } from "../site/cluster/trace.js";
import { TOPICS } from "../site/outline.mjs";
import { readLessons, readTasks } from "../site/tasks.mjs";
import { calls } from "./engine.mjs";

/**
 * @typedef {import("../site/types.d.ts").Move} Move
 * @typedef {import("../site/types.d.ts").Staged & { buttons: string }} Topic
 * @typedef {{ language: string, source: string }} Program
 */

/** The kinds of random moves. Most deliver something, or else few requests would be answered. */
const KINDS = ["request", "request", "timer", "restart", "deliver", "deliver", "deliver", "stale", "stale", "stale", "repeat", "drop"];

const [tasks, lessons] = [readTasks(), readLessons()];

/** @type {Record<string, Topic>} */
export const FIGURES = Object.fromEntries(TOPICS.map(({ name }) => {
  const task = tasks.find(({ slug }) => slug === name);
  const figure = task ? { buttons: task.options.workload, ...task } : lessons.find((lesson) => lesson.name === name)?.figure;
  return [name, figure ?? assert.fail(name)];
}));

export const javascript = (/** @type {string} */ source) => ({ language: "javascript", source });

/**
 * Plays moves, and returns the trace as the figure has it, with its verdict.
 * @param {Topic} topic
 * @param {Program} program
 * @param {Move[]} moves
 * @returns {Promise<any>}
 */
export async function play({ cluster }, program, moves) {
  const trace = await calls.byHand(program, cluster, moves);
  assert.equal(trace.problem, null);
  const setup = { nodeCount: cluster.nodeCount, game: cluster.game, actions: trace.actions, until: moves.length };
  return { ...prepare(trace, setup, program), setup };
}

/**
 * Returns the moves that the figure offers after a trace, by the names of their buttons.
 * @param {Topic} topic
 * @param {any} trace
 * @returns {Map<string, Move>}
 */
function offers({ buttons, cluster }, trace) {
  const player = { setup: trace.setup, time: trace.setup.until, traces: [trace] };
  const offered = new Map([["Check", /** @type {Move} */ ({ kind: "settle" })]]);

  for (const node of trace.nodes) {
    for (const [name, request] of /** @type {any} */ (REQUESTS)[buttons]) offered.set(`${name} at ${node}`, { kind: "request", node, request: request(player, node) });
    if (trace.timers.includes(node)) offered.set(`Timer at ${node}`, { kind: "timer", node });
    if (cluster.game?.restarts) offered.set(`Restart at ${node}`, { kind: "restart", node });
  }
  for (const { id, number, kind, canBeStale } of trace.waiting) {
    offered.set(`Deliver ${number}`, { kind: "deliver", id }).set(`Drop ${number}`, { kind: "drop", id });
    if (kind === "peer") offered.set(`Repeat ${number}`, { kind: "repeat", id });
    if (canBeStale) offered.set(`Stale ${number}`, { kind: "stale", id });
  }
  return offered;
}

/**
 * Presses buttons by their names, and returns the moves.
 * @param {Topic} topic
 * @param {Program} program
 * @param {string} names separated by commas
 */
export async function press(topic, program, names) {
  /** @type {Move[]} */
  const moves = [];
  for (const name of names.split(", ")) {
    const offered = offers(topic, await play(topic, program, moves));
    moves.push(offered.get(name) ?? assert.fail(`no button "${name}", but ${[...offered.keys()].join(", ")}`));
  }
  return moves;
}

/**
 * Presses random buttons, and then delivers everything. Returns the trace.
 * @param {Topic} topic
 * @param {Program} program
 * @param {number} seed
 */
export async function playRandomly(topic, program, seed, length = 24) {
  const random = generator(seed);
  const pick = (/** @type {any[]} */ list) => list[Math.floor(random() * list.length)];

  /** @type {Move[]} */
  const moves = [];
  while (moves.length < length) {
    const offered = [...offers(topic, await play(topic, program, moves)).values()];
    const kind = pick(KINDS.filter((kind) => offered.some((move) => move.kind === kind)));
    moves.push(pick(offered.filter((move) => move.kind === kind)));
  }
  return play(topic, program, [...moves, { kind: "settle" }]);
}
