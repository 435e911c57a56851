// @ts-check
// The demands of a task's text that its test runs do not check.
//
// A node can return correct values without doing the task: with a leader instead of compare-and-swap, or with a
// tick that is 500 times as fast. Each requirement is an experiment that returns the reason why a node misses it.

import { mergeIsUsed, observeMerge } from "./merges.js";
import { add, amount, amountsIn, contains, read } from "./scenes.js";
import { choosesAtRandom, fanOut, locksSum, sendsHalves, sendsTotals, swapsSum, techniquesOf } from "./techniques.js";

/** @typedef {import("./scenes.js").Stage} Stage */

/**
 * @typedef {object} Assessment
 * @property {string[]} unmet The reasons why the node does not solve the task. Code is in backticks.
 * @property {string[]} techniques The techniques that it was observed to use, if it solves the task.
 */

/** @typedef {{ options: Record<string, any>, requires?: string[], laws?: import("./laws.js").Domain }} Demands */

/** @type {Record<string, (stage: Stage, task: Demands) => string | false>} */
const REQUIREMENTS = {
  "separate-memory": sharedMemory,
  "loss-recovery": unrepeatedMessage,
  "current-reads": staleRead,
  forwarding: unforwardedUpdate,
  "idle-budget": idleMessages,
  "lawful-merge": lawlessMerge,
  "compare-and-swap": (stage) => !swapsSum(stage) &&
    "The store never refused an outdated sum, although twelve adds arrived at once. Keep the sum in the store, and change it only with `cas`.",
  lock: (stage) => !locksSum(stage) &&
    "The nodes do not take turns to change one sum in the store. Keep the lock, and let only its holder change the sum.",
  "count-per-node": (stage) => !sendsTotals(stage) &&
    "No message contains the total of a node's own adds. Keep one number per node, and send these numbers.",
  halves: (stage) => !sendsHalves(stage) &&
    "The messages do not contain a node's increments and decrements as separate totals. Keep two totals per node, so that both only grow.",
  "one-peer": (stage) => fanOut(stage) > 1 &&
    `A node sends to ${fanOut(stage)} peers at once. In this task, it may send to only one at a time.`,
  "random-peer": (stage) => !choosesAtRandom(stage) &&
    "A node sends to the same peers in every run. Choose the peer of each round with `cx.random()`.",
};

/**
 * Checks the requirements of a task on a node that has passed its test runs.
 * @param {Stage} stage
 * @param {Demands} task
 * @returns {Assessment}
 */
export function assess(stage, task) {
  const names = [
    ...(stage.nodes.length > 1 ? ["separate-memory"] : []),
    ...(task.options.nemesis?.includes("partition") ? ["loss-recovery"] : []),
    ...(task.laws ? ["lawful-merge"] : []),
    ...(task.requires ?? []),
  ];
  const unmet = names.map((name) => REQUIREMENTS[name](stage, task)).filter((reason) => reason !== false);
  return { unmet, techniques: unmet.length === 0 ? techniquesOf(stage) : [] };
}

/**
 * @typedef {object} Update The update of the node with some index, and the test whether a read shows it.
 * @property {(index: number) => object} request
 * @property {(reply: any, index: number) => boolean} isShown
 */

/** @type {Update["isShown"]} */
const showsAmount = ({ value, values, lines }, index) =>
  amountsIn([value, values, lines]).some((sum) => contains(sum, amount(index)));

/** @type {Update} */
const ADD = { request: (index) => ({ type: "add", delta: amount(index) }), isShown: showsAmount };

/** @type {Record<string, Update>} */
const UPDATES = {
  "g-counter": ADD,
  "pn-counter": ADD,
  "mv-register": { request: (index) => ({ type: "write", value: amount(index) }), isShown: showsAmount },
  cart: { request: (index) => ({ type: "add_item", product: "milk", quantity: amount(index) }), isShown: showsAmount },
  "or-set": {
    request: (index) => ({ type: "add", element: index }),
    isShown: ({ value = [] }, index) => value.map(Number).includes(index),
  },
  text: {
    request: (index) => ({ type: "insert", position: 0, text: String(index) }),
    isShown: ({ text = "" }, index) => text.includes(String(index)),
  },
};

/**
 * Updates each node while `faults` apply, and reads on each one at the time `at`. Returns all pairs of different
 * nodes, with `sees` set if the reader has shown the writer's update.
 * @param {Stage} stage
 * @param {object[]} faults
 * @param {number} at
 */
function visibility(stage, faults, at) {
  const { request, isShown } = UPDATES[stage.workload];
  const updates = stage.nodes.map((node, index) => ({ at: 100 + index, node, request: request(index) }));
  const reads = stage.nodes.map((node) => read(at, node));
  const { replyTo } = stage.play({ actions: [...faults, ...updates, ...reads], until: at + 2000 });
  return reads.flatMap((action) => {
    const reply = replyTo(action)?.body ?? {};
    const pairs = stage.nodes.map((writer, index) => ({ reader: action.node, writer, sees: isShown(reply, index) }));
    return pairs.filter(({ reader, writer }) => reader !== writer);
  });
}

/** @param {Stage} stage */
function sharedMemory(stage) {
  const leak = visibility(stage, [...stage.links("cut", 0), ...stage.withoutStores()], 1000).find(({ sees }) => sees);
  return leak !== undefined &&
    `${leak.reader} shows an update of ${leak.writer}, although all links are cut. The nodes share memory, which real servers cannot. Send messages instead.`;
}

/** The length of the partition in `unrepeatedMessage`, and the times that nodes get to recover, in seconds. */
const [PARTITION, RECOVERY, SLOW_RECOVERY] = [15, 6, 180];

/** @param {Stage} stage */
function unrepeatedMessage(stage) {
  const faults = [...stage.links("cut", 0), ...stage.links("heal", 1000 * PARTITION)];
  const missingAfter = (/** @type {number} */ seconds) =>
    visibility(stage, faults, 1000 * (PARTITION + seconds)).find(({ sees }) => !sees);
  const lost = missingAfter(RECOVERY) && missingAfter(SLOW_RECOVERY);
  return lost !== undefined &&
    `Nothing repeats a lost message. ${lost.writer} received an update during a partition of ${PARTITION} seconds, and ${SLOW_RECOVERY / 60} minutes after it had healed, ${lost.reader} still did not show that update.`;
}

/** @param {Stage} stage */
function unforwardedUpdate(stage) {
  const missingAfter = (/** @type {number} */ seconds) =>
    visibility(stage, [{ at: 0, cut: ["n0", "n2"] }], 1000 * seconds).some(({ reader, writer, sees }) =>
      writer === "n0" && reader === "n2" && !sees);
  return missingAfter(RECOVERY) && missingAfter(SLOW_RECOVERY) &&
    "Updates do not spread through other nodes. With only the link between n0 and n2 cut, n2 never showed an update of n0. Also send what you have heard from others.";
}

/** @param {Stage} stage */
function staleRead(stage) {
  const nodeOf = (/** @type {number} */ turn) => stage.nodes[turn % stage.nodes.length];
  const adds = Array.from({ length: 6 }, (_, turn) => add(100 + 101 * turn, nodeOf(turn), 1));
  const reads = Array.from({ length: 100 }, (_, turn) => read(100 + 7 * turn, nodeOf(turn)));
  // With links between the nodes, a message can be as fast as the client's next request.
  for (const faults of [[], stage.links("cut", 0)]) {
    const { replyTo } = stage.play({ actions: [...faults, ...adds, ...reads], until: 2000, latency: 1 });
    for (const action of reads) {
      const due = adds.map(replyTo).filter((reply) => reply?.body.type === "add_ok" && reply.at < action.at).length;
      const value = replyTo(action)?.body.value;
      if (value < due) {
        return `A read on ${action.node} returned ${value}, although the acknowledged adds already came to ${due}. A read must also include the adds of other nodes.`;
      }
    }
  }
  return false;
}

/** The tick of the starting code, and the time after which a node counts as idle, in seconds. */
const [TICK, IDLE_AFTER] = [10, 2];

/** @param {Stage} stage */
function idleMessages(stage) {
  const perTick = stage.nodes.length * (stage.nodes.length - 1);
  // The short period comes first, because a fast tick makes the long one expensive.
  for (const seconds of [TICK, 10 * TICK]) {
    for (const actions of [[], [add(100, "n0", 1)]]) {
      const { messages } = stage.play({ actions, until: 1000 * (IDLE_AFTER + seconds) });
      const [count, usual] = [messages.filter(({ sent }) => sent > 1000 * IDLE_AFTER).length, perTick * seconds / TICK];
      // One more round may fall into the period if the tick has jitter.
      if (count > usual + perTick) {
        return `While nothing happens, the nodes send ${count.toLocaleString("en")} messages in ${seconds} seconds. The starting code sends ${usual}, and the task allows no more.`;
      }
    }
  }
  return false;
}

/**
 * @param {Stage} stage
 * @param {Demands} task
 */
function lawlessMerge(stage, { laws = "numbers" }) {
  const { broken, isCalled } = observeMerge(stage, laws);
  if (broken?.length) {
    return `Your merge is not ${broken.map(({ law }) => law).join(" and not ")}. These runs did not depend on that, but others will. The task is solved when your merge obeys all three.`;
  }
  if (!broken || !isCalled) {
    return "The laws cannot be checked. The node must call a function `merge(a, b)` that takes two values of the same form and returns the merged value.";
  }
  return !mergeIsUsed(stage) && "The node calls `merge`, but its counts do not depend on the result.";
}
