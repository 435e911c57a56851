// @ts-check
// The tasks and lessons of the course. The page holds them as text, so that it can be served without solutions.

import { CONTINUES, PARTS, TOPICS, firstScene } from "./outline.mjs";

export { PARTS };

/**
 * @typedef {import("./types.d.ts").Task} Task
 * @typedef {import("./types.d.ts").Lesson} Lesson
 * @typedef {import("./types.d.ts").Staged} Staged
 */

/** @type {{ tasks: Task[], lessons: Lesson[], challenges: import("./types.d.ts").Challenge[], first: Task["posters"] }} */
const all = JSON.parse(document.getElementById("tasks")?.textContent ?? "");

export const find = (/** @type {string} */ name) => all.tasks.find((task) => task.name === name || task.slug === name);
/** The address of a task. */
export const taskAddress = (/** @type {string} */ name) => `#/task/${find(name)?.slug ?? name}`;

/**
 * Returns a task that the course has.
 * @param {string} name
 */
export function known(name) {
  const task = find(name);
  if (!task) throw new Error(`there is no task ${name}`);
  return task;
}

/**
 * Returns the lesson of a topic. A saved link may have the topic's other name.
 * @param {string} name
 */
export function findLesson(name) {
  const topic = TOPICS.find(({ formerly }) => formerly === name)?.name ?? name;
  return all.lessons.find((lesson) => lesson.name === topic);
}

export const ofPart = (/** @type {string} */ part) => all.tasks.filter((task) => task.part === part);
/** The tasks that go on with a lesson. */
export const tasksOf = (/** @type {string} */ lesson) => all.tasks.filter(({ lessons }) => lessons?.includes(lesson));

export const { challenges } = all;

/** Returns the title and the address of a topic's page. */
export function topicLink(/** @type {string} */ name) {
  const task = find(name);
  return task ? { title: task.title, href: taskAddress(name) } : { title: findLesson(name)?.title, href: `#/lesson/${name}` };
}

/** Returns the link to the topic after this one. The challenges follow the last. */
export function next(/** @type {string} */ topic) {
  const after = TOPICS[TOPICS.findIndex(({ name }) => name === topic) + 1];
  return after ? topicLink(after.name) : { title: "Gossip Glomers", href: `#/challenge/${challenges[0].name}` };
}

/** True if the page has the solutions. */
export const hasSolutions = all.tasks.some((task) => task.solution.javascript);

/**
 * The start or the solution of a task, as a program for the engine.
 * @param {Staged} task
 * @param {"start" | "solution"} which
 * @param {import("./types.d.ts").Language} language
 * @returns {{ language: import("./types.d.ts").Language, source: string }}
 */
export const program = (task, which, language = "javascript") => ({ language, source: task[which][language] });

/**
 * A version of a task's node for its scene in a live cluster.
 * @param {Staged} task
 * @param {"start" | "solution"} which
 * @param {import("./types.d.ts").Child} [title]
 */
export const actor = (task, which, title) => ({ title, program: program(task, which), poster: task.posters?.[which] });

/** The scene of the first page, and the nodes in it. */
export function first() {
  const [name, scene] = firstScene(all.tasks);
  const task = { ...known(name), posters: all.first };
  const actors = [actor(task, "start", "One shared number")];
  if (hasSolutions) actors.push(actor(task, "solution", "G-Counter: one number per node"));
  return { scene, actors };
}

/** The tasks whose code a learner can bring to a task. */
export const broughtTo = (/** @type {string} */ task) => /** @type {Record<string, string[]>} */ (CONTINUES)[task] ?? [];
