// @ts-check
// Checks the stories of mutants: the marked step must belong to the planted bug.
//
// The shortest failing run is repeated twice: with a mutant that logs when its changed code runs, and with the solution.

import assert from "node:assert/strict";

import { calls } from "./engine.mjs";
import { mutantsOf } from "./mutants.mjs";

/**
 * @typedef {import("../site/types.d.ts").Arrow} Arrow
 * @typedef {import("../site/types.d.ts").Task} Task
 * @typedef {{ messages: Arrow[], console: { node: string, at: number }[] }} Replayed
 */

/** Times that differ by fewer milliseconds are the same. */
const MOMENT = 1e-4;

const program = (/** @type {string} */ source) => ({ language: "javascript", source });
const isNode = (/** @type {string} */ name) => /^n\d+$/.test(name);
const isClient = (/** @type {string} */ name) => /^c\d+$/.test(name);

/**
 * True if the changed code ran when a message was sent or handled. A call of a store, or a reply, is part of a longer handler, which
 * counts from its request to its reply.
 * @param {Arrow} marked
 * @param {Replayed} mutant
 */
function ranInStep({ from, to, sent, ended }, { messages, console: logged }) {
  const ran = (/** @type {string} */ name, /** @type {number} */ start, end = start) =>
    logged.some(({ node, at }) => node === name && at > start - MOMENT && at < end + MOMENT);
  if (isNode(from) && isNode(to)) return ran(from, sent) || ran(to, ended);

  const [node, at] = isNode(from) ? [from, sent] : [to, ended];
  return messages.filter((request) => isClient(request.from) && request.to === node && request.ended <= at).some((request) => {
    const end = messages.find((reply) => reply.to === request.from && reply.sent >= request.ended)?.sent ?? Infinity;
    return at <= end && ran(node, request.ended, end);
  });
}

/**
 * True if the solution never has this message with this effect on its receiver, or reacts to it differently. Times are not compared,
 * because one more message shifts all later ones.
 * @param {Arrow} marked
 * @param {Replayed} mutant
 * @param {Replayed} solution
 */
function solutionDiffers(marked, mutant, solution) {
  const isSame = (/** @type {Arrow} */ other) => other.from === marked.from && other.to === marked.to && other.label === marked.label;
  const turn = mutant.messages.filter((other) => isSame(other) && other.ended < marked.ended).length;
  const twin = solution.messages.filter(isSame)[turn];
  const reaction = (/** @type {Replayed} */ { messages }, /** @type {Arrow} */ { to, ended }) =>
    messages.filter(({ from, sent }) => from === to && sent === ended).map(({ label, reply }) => reply ?? label).sort().join();
  return !twin || twin.value !== marked.value || reaction(solution, twin) !== reaction(mutant, marked);
}

/**
 * True if the solution sends to more peers after this message than the mutant. A missing message has no step, so a story marks the
 * change that it would have carried, or the last attempt.
 * @param {Arrow} marked
 * @param {Replayed} mutant
 * @param {Replayed} solution
 */
function omitsMessage(marked, mutant, solution) {
  const node = isNode(marked.from) ? marked.from : marked.to;
  const reached = (/** @type {Replayed} */ { messages }) =>
    new Set(messages.filter(({ from, to, sent, lost }) => from === node && isNode(to) && sent >= marked.ended && !lost).map(({ to }) => to)).size;
  return reached(solution) > reached(mutant);
}

/**
 * Returns the cause that a mutant is told, and whether its marked step belongs to the change. Returns null if the first run passes or
 * ends with an error.
 * @param {Task} task
 * @param {import("./mutants.mjs").Mutant} mutant
 */
export async function diagnose(task, { source, logging }) {
  const options = { seed: 0, ...task.options };
  const failure = await calls.shrink(program(source), options);
  if (!failure || failure.late) return null;

  /** @type {import("../site/types.d.ts").Line[]} */
  const story = failure.story;
  const mutant = await calls.replay(program(logging), options, failure.replay);
  const solution = await calls.replay(program(task.solution.javascript), options, failure.replay);
  assert.deepEqual([mutant.problem, solution.problem], [null, null]);

  const belongs = story.filter(({ guilty }) => guilty).flatMap(({ messages }) => messages).some((marked) =>
    ranInStep(marked, mutant) || solutionDiffers(marked, mutant, solution) || omitsMessage(marked, mutant, solution));
  return { story, cause: story.at(-1)?.text ?? "", belongs };
}

/**
 * Checks that each certain cause of a task's mutants marks a step of the planted bug.
 * @param {Task} task
 * @param {string[]} [operators] the kinds of change; all by default
 */
export async function checkCulprits(task, operators) {
  const misplaced = [];
  let stories = 0;
  for (const mutant of mutantsOf(task.solution.javascript)) {
    if (operators && !operators.includes(mutant.operator)) continue;
    const found = await diagnose(task, mutant);
    if (found) stories += 1;
    if (found?.cause.startsWith("Cause") && !found.belongs) misplaced.push(`${mutant.name}: ${found.cause}`);
  }
  assert.deepEqual(misplaced, []);
  assert.ok(stories > 0, "no mutant has a story");
}
