// @ts-check
// The order of the course: that of `quipu learn`, whose lessons are in `crates/quipu-lessons/src/lesson.rs`.
//
// An item is a task (a folder of `crates/quipu-lessons/tasks`) or, if there is no such task, a lesson.

/** @type {{ id: string, title: string, about: string, items: string[] }[]} */
export const PARTS = [
  {
    id: "store", title: "A counter in a shared store",
    about: "Several servers update one number. Some updates disappear, and no client finds out.",
    items: ["lost-update", "stale-reads", "compare-and-swap", "fences", "chain", "key-per-node"],
  },
  {
    id: "replicas", title: "A counter without a store",
    about: "The G-Counter and the PN-Counter keep working during partitions, and lose nothing.",
    items: ["one-per-node", "heavy-load", "implement", "three-laws", "pn-counter", "gossip", "retries", "official"],
  },
  {
    id: "types", title: "Sets, registers, text and carts",
    about: "The OR-Set, the MV-Register and RGA: data that many people edit at once, even offline.",
    items: ["or-set", "mv-register", "text", "cart", "amnesia"],
  },
  {
    id: "applications", title: "Application requirements",
    about: "Show users their own likes, count viewers, and never oversell.",
    items: ["read-your-writes", "unique-viewers", "total-views", "stock", "locks"],
  },
  {
    id: "consistency", title: "Registers, transactions and logs",
    about: "What databases guarantee, and runs that violate those guarantees.",
    items: ["linearizability", "transactions", "logs"],
  },
  {
    id: "mistakes", title: "Common mistakes",
    about: "Five broken counters that look fine at first glance. Watch each one fail, then fix it.",
    items: ["local-reads", "shared-integer", "tick-only", "half-merged", "floats"],
  },
];

/**
 * The scene of the first page: two adds at the same moment. Returns the name of its task, too.
 * @param {import("./types.d.ts").Task[]} tasks
 * @returns {[string, import("./types.d.ts").Scene]}
 */
export function firstScene(tasks) {
  const name = "one-per-node";
  const actions = tasks.find((task) => task.name === name)?.cluster.actions.slice(0, 2) ?? [];
  return [name, { nodeCount: 2, latency: 60, until: 900, actions }];
}

/** Tasks in which learners can continue with their own code from an earlier task; the first that they have is offered. */
export const CONTINUES = { official: ["implement", "three-laws", "one-per-node", "heavy-load"] };
