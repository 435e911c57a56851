// @ts-check
// The answers to the interview questions. Each has a figure that is measured when it is opened.

import { getEngine } from "../engine.js";
import { find, known, program } from "../tasks.js";
import { countViewers, mergeInAnyOrder } from "./figures.js";

/** @typedef {import("../types.d.ts").Program} Program */

/**
 * A possible answer: its name, how it works, its cost, and when to choose it.
 * @typedef {[string, string, string, string]} Choice
 *
 * @typedef {object} Question
 * @property {string} id
 * @property {string} question
 * @property {string} short the answer in a few sentences
 * @property {Choice[]} choices
 * @property {[string, string][]} [more] follow-up questions with their answers
 * @property {(show: (words: string) => void) => Promise<void>} figure
 * @property {string[]} tasks
 * @property {string[]} lessons
 * @property {string} [recipe] the section of the manual's page "Counting" that builds the answer
 */

const SEEDS = 100;

/** Tests the start and the solution of a task, and returns how many tests of each fail.
 * @param {string} name
 * @param {string} builtIn the node in place of the solution, if the course is served without solutions
 */
async function failures(name, builtIn) {
  const engine = await getEngine();
  const task = known(name);
  const right = task.solution.javascript ? program(task, "solution") : { builtin: builtIn };
  const found = [];
  for (const node of [program(task, "start"), right]) found.push(await engine.explore(node, task.options, SEEDS, () => {}));
  return found.map(({ failed }) => failed);
}

/** The median time of an add, in ms, with servers 100 ms apart.
 * @param {string} builtin
 */
async function timeOfAdd(builtin) {
  const engine = await getEngine();
  const { results } = await engine.test({ builtin }, { workload: "g-counter", nodeCount: 3, rate: 20, timeLimit: 5, quietTime: 2, latency: 100, seed: 1 });
  return Math.round(results["latency-ms"]?.add?.["0.5"] ?? 0);
}

/** @type {Question[]} */
export const QUESTIONS = [
  {
    id: "likes",
    question: "How do you count likes in a distributed system?",
    short: "First ask whether the count must be exact at every moment. If not, each server counts its own likes, and the servers merge their counts. That is a G-Counter, and it never waits. If it must be exact, one place has to decide, such as a database or a leader.",
    choices: [
      ["One Redis with INCR", "One server holds the number and adds in one atomic step.", "It is a single point of failure. Its replicas lag behind, so a failover can lose the latest likes.", "There is one region, and a few lost likes do no harm."],
      ["Redis with WAIT", "Each like waits until some replicas have it too.", "Each like takes another round trip. It is still no guarantee, because a failover may choose a replica that lacks the like.", "As above, but losses should be rare."],
      ["G-Counter", "Each server counts its own likes, sends all counts to the others, and merges by maximum.", "A read misses updates that are still in flight. There is one number per server.", "There are several regions, or likes must be accepted during any outage."],
      ["Transactional database, or a leader", "One transaction stores who likes what and adds 1, so each user counts once.", "Each like waits for the database or for a majority of servers. A popular post makes one row hot; split it into several and add them up.", "The count decides something, such as a vote or a payment."],
    ],
    more: [["Must the count be exact?", "Usually not: people see “1.2 M”. Keep the likes themselves exact, as a set of users, and treat the number as a cache that may lag and can be recomputed."]],
    async figure(show) {
      const [shared, own] = await failures("one-per-node", "gossip");
      show(`With one shared number, ${shared} of ${SEEDS} tests lost likes just now. With one number per server, ${own} did.`);
      const [swap, counter] = [await timeOfAdd("cas"), await timeOfAdd("gossip")];
      show(`With one shared number, ${shared} of ${SEEDS} tests lost likes just now. With one number per server, ${own} did. With servers 100 ms apart, a like took ${swap} ms by compare-and-swap in one store, and ${counter} ms in a G-Counter.`);
    },
    tasks: ["one-per-node", "heavy-load"], lessons: ["g-counter"], recipe: "likes",
  },
  {
    id: "crdt",
    question: "What is a CRDT?",
    short: "A data type whose replicas can be updated independently and merged in any order. Its merge is commutative, associative and idempotent, so replicas that have received the same changes are equal. Such states form a join semilattice. The simplest example is the G-Counter: one number per node, merged by maximum.",
    choices: [
      ["State-based", "Replicas send their whole state and merge it.", "Messages are as large as the state.", "States are small, or messages get lost, duplicated and reordered."],
      ["Operation-based", "Replicas send each operation once.", "Each operation must arrive exactly once, and in causal order.", "A log or a queue already ensures that."],
      ["Delta-based", "Replicas send the changed part of the state and merge it like a state.", "They have to track what the others are missing.", "States are large. Most libraries do this, including Quipu's."],
      ["No CRDT", "One place decides.", "Everyone waits for it.", "An invariant spans all replicas, such as “never oversell” or “user names are unique”."],
    ],
    async figure(show) {
      const { orders, maximum, sum } = mergeInAnyOrder();
      show(`This page has just merged three replicas in ${orders.toLocaleString("en")} random orders, some of them twice. Merging by maximum gave ${maximum} result, and merging by sum gave ${sum}.`);
    },
    tasks: ["three-laws", "implement"], lessons: ["laws"],
  },
  {
    id: "own-like",
    question: "A user likes a post, reloads the page, and the like is gone. What do you do?",
    short: "The missing guarantee is called read-your-writes: clients see their own changes in all later reads. The reload reached a server that had not heard of the like. Send the user to a server that has, or make the server wait until it has.",
    choices: [
      ["Sticky session", "All requests from a user go to the same server.", "The guarantee ends when that server fails or the user switches devices.", "You want the cheapest answer, and rare exceptions are fine."],
      ["Read from the writer", "Reads go to the leader, which took the write.", "The leader has to serve these reads too, and may be far away.", "Only for users' own data, or for a few seconds after a write."],
      ["Causal token", "The client sends along the version that it has seen. A server that is behind waits, or asks another.", "Clients must keep the token, and some reads wait.", "Requests move between servers, or between devices."],
      ["Synchronous replication", "A write is acknowledged once all replicas have it.", "Each write waits for the slowest replica, and fails if any of them is down.", "There are many reads and few writes."],
      ["Linearizable store", "Every read returns the newest value.", "Reads cost a round trip to a leader or a majority, and fail when that is unreachable.", "A stale value does real harm."],
      ["Optimistic UI", "The page shows the like immediately, before any server answers.", "It is wrong if the write fails, and other devices do not see it.", "Always, together with one of the others."],
    ],
    more: [["What does a stale read cost?", "For a like, a confused user and perhaps a second click. For a balance or the last ticket, money. A consistent read costs a round trip each time, so pay it only where a stale value does harm."]],
    async figure(show) {
      const engine = await getEngine();
      const actions = [{ at: 100, node: "n0", request: { type: "add", delta: 1 } }];
      const node = find("tick-only")?.solution.javascript ? program(known("tick-only"), "solution") : program(known("one-per-node"), "start");
      const { replies } = await engine.cluster(node, {
        nodeCount: 2, seed: 1, latency: 80, until: 1000,
        actions: [...actions, ...Array.from({ length: 160 }, (_, index) => ({ at: 102 + 5 * Math.floor(index / 2), node: `n${index % 2}`, request: { type: "read" } }))],
      });
      const shows = (/** @type {any} */ { request, body }, /** @type {number} */ server) => request > 0 && (request - 1) % 2 === server && body.value === 1;
      const seen = (/** @type {number} */ server) => {
        const times = replies.filter((/** @type {any} */ reply) => shows(reply, server)).map((/** @type {any} */ reply) => reply.at);
        return Math.round(Math.min(...times) - 100);
      };
      show(`With 80 ms between two servers, a read at the first one showed the like after ${seen(0)} ms just now, and a read at the second one after ${seen(1)} ms.`);
    },
    tasks: ["tick-only", "stale-reads"], lessons: ["read-your-writes"], recipe: "likes",
  },
  {
    id: "viewers",
    question: "How do you count the views and unique viewers of a video with a hundred million views?",
    short: "These are two problems. Views add up, so each server counts its own, and a stream processor computes views per minute. The same viewer can reach several servers, so counts of unique viewers do not add up. Estimate them with a HyperLogLog, which merges like a CRDT.",
    choices: [
      ["HyperLogLog for viewers", "It hashes each user ID, and keeps only the longest run of leading zeros in each of 2,048 buckets. Servers merge by maximum.", "The error is about 2 %, and nobody can be removed or listed. It takes 1.5 kB.", "The number is for display, not for billing."],
      ["A set of all viewers", "Every user ID is stored once.", "A hundred million IDs take gigabytes, and each server must know all of them.", "The number must be exact, for example for a contract."],
      ["One counter per server for views", "A G-Counter for each video.", "A retried report counts twice unless it carries a sequence number.", "Only the total matters."],
      ["Events in a log, and a stream processor", "Each view is an event. The processor counts them in sliding windows, and writes the results into a cache.", "It is one more system to run. Results lag by seconds, and late events need a rule.", "You need views per minute, trends or abuse filtering, or want to recount after a bug."],
    ],
    more: [["Does anyone need the exact number?", "“10M” instead of 10,243,871 is a product decision, and a good question to ask the interviewer. It allows estimates, caches that are minutes old, and servers that are offline."], ["The program that counts the log crashes. Are views lost, or counted twice?", "Neither, if it saves its position in the log together with the counts. Quipu's example “examples/views” counts a million views this way, while its consumers are killed 300 times."]],
    figure: (show) => countViewers((seen, estimate) => {
      const error = Math.abs(estimate / seen - 1) * 100;
      show(`This page has counted ${(seen / 1e6).toFixed(0)} million distinct viewers in 2 kB. The estimate is ${(estimate / 1e6).toFixed(1)} million, which is ${error.toFixed(1)} % off.`);
    }),
    tasks: [], lessons: ["unique-viewers", "total-views"], recipe: "views",
  },
  {
    id: "pn-counter",
    question: "How does a PN-Counter work?",
    short: "It consists of two G-Counters, one for increments and one for decrements. They are merged separately, each by maximum, and subtracted on read. Both only grow. If one count went up and down, a merge would mistake a stale, larger value for a newer one.",
    choices: [
      ["G-Counter", "One number per node.", "It never goes down.", "Nothing is taken back: views, visits."],
      ["PN-Counter", "Two numbers per node.", "It can fall below zero, because nodes subtract without coordination.", "Changes are taken back: likes, quantities in carts."],
      ["Bounded counter", "Nodes hold rights to subtract and can transfer them (escrow).", "A node without rights must refuse, even if others still have some.", "It must never fall below zero: stock, tickets, credit."],
      ["One number in a database", "Each change is one atomic step in one place.", "Every change waits for that place.", "There is one region, and the exact value is needed at once."],
    ],
    async figure(show) {
      const [single, pair] = await failures("pn-counter", "gossip");
      show(`With one count per server, ${single} of ${SEEDS} tests ended with a wrong value just now. With two, ${pair} did.`);
    },
    tasks: ["pn-counter", "half-merged"], lessons: ["pn-counter", "stock"], recipe: "checkout",
  },
  {
    id: "lock",
    question: "Lock, compare-and-swap or CRDT?",
    short: "Ask whether the changes can be merged. If they can, a CRDT lets everyone work without waiting. If not, someone has to wait: a lock makes the others wait up front, and compare-and-swap makes the losers redo their work.",
    choices: [
      ["Lock", "One holder at a time changes the value.", "Everyone else waits, even for a holder that is slow or has crashed. It needs a lease and a fencing token.", "Conflicts are frequent, or the work between read and write is long or has side effects."],
      ["Compare-and-swap", "Everyone tries, and the store rejects changes that are based on a stale value.", "Under heavy load on one key, most attempts have to be retried.", "Conflicts are rare, and the work is short."],
      ["CRDT", "Each node updates its own part, and replicas merge.", "Reads lag, and invariants across replicas cannot be enforced.", "Changes can be merged, and servers must keep working while others are unreachable."],
    ],
    async figure(show) {
      const times = [];
      for (const node of ["locked", "cas", "gossip"]) times.push(await timeOfAdd(node));
      const [lock, swap, counter] = times;
      show(`With servers 100 ms apart, an add took ${lock} ms with a lock just now, ${swap} ms with compare-and-swap, and ${counter} ms with a CRDT.`);
    },
    tasks: ["locks", "compare-and-swap"], lessons: ["fences", "stock"], recipe: "global-limit",
  },
];
