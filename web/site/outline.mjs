// @ts-check
// The order of the course, which `quipu learn` and `quipu new` share.

import parts from "../../crates/quipu-lessons/topics/outline.json" with { type: "json" };

/** @type {{ id: string, title: string, about: string, topics: { name: string, summary: string, formerly?: string }[] }[]} */
export const PARTS = parts;

export const TOPICS = PARTS.flatMap(({ id, topics }) => topics.map((topic) => ({ ...topic, part: id })));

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
