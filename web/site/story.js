// @ts-check
// The shortest failing run, as a list of sentences and as a sequence diagram.
//
// The diagram is HTML with one row per message. Labels therefore cannot overlap, and it fits any width.

import { h } from "./dom.js";
import { counterexampleHistory } from "./history/index.js";
import { inline } from "./reference.js";
import { wholeRun } from "./results.js";

/**
 * @typedef {import("./types.d.ts").Arrow} Arrow
 * @typedef {import("./types.d.ts").Line} Line
 * @typedef {import("./types.d.ts").Story} Story
 */

/** The diagram of a long run shows only this many steps before and after the one that goes wrong. */
const CONTEXT = 14;
const MARK = "here it goes wrong";

const isOutcome = (/** @type {Line} */ { outcome }) => outcome;
const time = (/** @type {number} */ ms) => (ms < 10_000 ? `${ms.toFixed(0)} ms` : `${(ms / 1000).toFixed(1)} s`);

/**
 * The story of the run.
 * @param {Story} shortest
 */
export function shortestStory({ story, seed }) {
  const item = (/** @type {Line} */ line) => h("li", { class: line.guilty ? "guilty" : isOutcome(line) ? "outcome" : null },
    h("span", { class: "at" }, isOutcome(line) ? "" : time(line.at)),
    h("span", {}, inline(line.text), line.guilty && [" ", h("strong", {}, `← ${MARK}`)]));
  return h("section", {}, h("h3", {}, seed === null ? "The shortest wrong execution" : "The shortest failing run"),
    h("ol", { class: "story", tabindex: "0", "aria-label": "Story of the run" }, withoutRepetition(story).map(item)));
}

/**
 * The sequence diagram of the same run, and the history of its store.
 * @param {Story} shortest
 */
export function shortestPicture(shortest) {
  const { story, page } = shortest;
  const steps = aroundTheError(withoutRepetition(story.filter((line) => !isOutcome(line))));
  const lanes = lanesOf(steps.flatMap(({ messages }) => messages));
  const hasValues = steps.some(({ messages }) => messages.some(({ value }) => value));
  const step = (/** @type {Line} */ { text, guilty, messages }) => h("div", { class: guilty ? "step guilty" : "step" },
    messages.length > 0 ? messages.map((message) => arrow(message, lanes)) : h("p", { class: "aside" }, h("span", {}, text)),
    guilty && h("p", { class: "aside" }, h("strong", {}, `↑ ${MARK}`)));
  return h("section", {},
    counterexampleHistory(shortest),
    h("div", { class: "head" }, h("h3", {}, "The same run as a picture"), page && wholeRun(page)),
    h("figure", { class: "picture" },
      h("div", { role: "img", "aria-label": "Sequence diagram of the story above", style: `--lanes: ${lanes.length}` },
        h("div", { class: "lanes" }, lanes.map((name) => h("b", { style: dyeOf(name) }, name))),
        h("div", { class: "steps" }, steps.map(step))),
      h("figcaption", {}, "Time runs downwards. Messages between nodes are drawn when they arrive.", hasValues && " A box shows what a read would return after the message.")));
}

/** Replaces messages between nodes that repeat earlier ones by their number.
 * @param {Line[]} story
 */
function withoutRepetition(story) {
  const said = new Set();
  /** @type {Line[]} */
  const lines = [];
  let repeats = 0;
  for (const line of story) {
    const isBetweenNodes = line.messages.length > 0 && line.messages.every(({ from, to }) => isNode(from) && isNode(to));
    const content = JSON.stringify([line.text, line.messages.map(({ value }) => value)]);
    repeats = isBetweenNodes && !line.guilty && said.has(content) ? repeats + 1 : 0;
    said.add(content);
    const at = repeats > 1 ? lines.pop()?.at : undefined;
    lines.push(repeats === 0 ? line : note(at ?? line.at, repeats === 1 ? "a message is repeated" : `${repeats} messages are repeated`));
  }
  return lines;
}

/** @param {Line[]} steps */
function aroundTheError(steps) {
  if (steps.length <= 2 * CONTEXT + 4) return steps;
  const from = Math.max(0, steps.findIndex(({ guilty }) => guilty) - CONTEXT);
  const shown = steps.slice(from, from + 2 * CONTEXT + 1);
  const omitted = (/** @type {number} */ count, /** @type {string} */ which) => {
    return count > 0 ? [note(0, `${count} ${which} ${count === 1 ? "step" : "steps"}`)] : [];
  };
  return [...omitted(from, "earlier"), ...shown, ...omitted(steps.length - from - shown.length, "later")];
}

/** A line without a message.
 * @param {number} at
 * @param {string} text
 * @returns {Line}
 */
const note = (at, text) => ({ at, text, guilty: false, messages: [], outcome: false });

const isNode = (/** @type {string} */ name) => /^n\d+$/.test(name);
/** All clients share one lane. */
const laneOf = (/** @type {string} */ name) => (/^c\d+$/.test(name) ? "clients" : name);
const dyeOf = (/** @type {string} */ name) => (isNode(name) ? `--dye: var(--dye-${Number(name.slice(1)) % 6})` : "");

/** The lanes from left to right: clients, nodes, stores.
 * @param {Arrow[]} messages
 */
function lanesOf(messages) {
  const names = [...new Set(messages.flatMap(({ from, to }) => [laneOf(from), laneOf(to)]))].sort();
  const rank = (/** @type {string} */ name) => (name === "clients" ? 0 : isNode(name) ? 1 : 2);
  return names.sort((one, other) => rank(one) - rank(other));
}

/** One message: its label, its arrow, and the value of its receiver.
 * @param {Arrow} message
 * @param {string[]} lanes
 */
function arrow({ from, to, label, lost, value }, lanes) {
  const [start, target] = [from, to].map((name) => (lanes.indexOf(laneOf(name)) + 0.5) / lanes.length);
  const end = lost ? target - (Math.sign(target - start) * 0.3) / lanes.length : target;
  const client = [from, to].find((name) => laneOf(name) === "clients");
  const words = `${client ? `${client}: ` : ""}${label}${lost ? " (lost)" : ""}`;
  const centred = (/** @type {string} */ kind, /** @type {string} */ text, /** @type {number} */ middle, dye = "") => {
    return h("span", { class: kind, style: `--middle: ${middle}; --length: ${text.length}; ${dye}` }, text);
  };
  return h("div", { class: `message ${end < start ? "left" : "right"}${lost ? " lost" : ""}`, style: dyeOf(isNode(from) ? from : to) },
    centred("label", words, (start + target) / 2),
    h("i", { style: `--from: ${Math.min(start, end)}; --span: ${Math.abs(end - start)}` }),
    value && !label.startsWith("read") && centred("value", value, target, dyeOf(to)));
}
