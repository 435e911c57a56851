// @ts-check
// The history of `seq-kv` in three places: in a live cluster, as a figure that the reader controls, and in a counterexample.

import { latest } from "../cluster/trace.js";
import { h } from "../dom.js";
import { answerFrom, append, emptyHistory, newest, write } from "./model.js";
import { LEGEND, PAGES_MAX, drawPages, dye, stepWords } from "./pages.js";
import { stepsOfStory, stepsOfTrace } from "./runs.js";

/** Creates the history of a live cluster. `update` shows a time of a trace. */
export function liveHistory() {
  const place = h("div", {});
  const words = h("p", { class: "hint" });
  /** @type {{ trace?: object, steps: ReturnType<typeof stepsOfTrace>, step?: object }} */
  const drawn = { steps: [] };

  /** @type {(trace: Parameters<typeof stepsOfTrace>[0], time: number) => void} */
  const update = (trace, time) => {
    const isNew = drawn.trace !== trace;
    if (isNew) Object.assign(drawn, { trace, steps: stepsOfTrace(trace) });
    const step = latest(drawn.steps, time);
    if (!isNew && step === drawn.step) return;
    drawn.step = step;
    place.replaceChildren(drawPages(step?.history ?? emptyHistory(trace.nodes), { node: step?.node, isStale: step?.isStale }));
    words.textContent = step ? stepWords(step) : "The store is empty, and all bookmarks are on page 0.";
  };
  return { element: h("div", { class: "live-history" }, h("p", { class: "caption" }, "The history of seq-kv, with each node's bookmark"), place, words), update };
}

/**
 * Creates the history of a counterexample, with buttons that step through its requests to the store. Returns null if the run has
 * not changed the store, or no line is such a request.
 * @param {import("../types.d.ts").Story} story
 */
export function counterexampleHistory(story) {
  const steps = story.changes?.length ? stepsOfStory(story) : [];
  if (steps.length === 0) return null;

  const guilty = story.story.findIndex((line) => line.guilty);
  let index = Math.max(0, steps.findLastIndex(({ line }) => guilty < 0 || story.story.indexOf(line) <= guilty));
  const [count, words, place] = [h("span", { class: "hint" }), h("p", { class: "said", role: "status" }), h("div", {})];
  const [back, forth] = [action("← Back", () => move(-1)), action("Next →", () => move(1))];

  /** @param {number} by */
  function move(by) {
    index += by;
    const { line, history, node, isStale } = steps[index];
    enable(back, index > 0);
    enable(forth, index < steps.length - 1);
    count.textContent = `Call ${index + 1} of ${steps.length}`;
    words.replaceChildren(h("span", {}, line.text, line.guilty && [" ", h("strong", { class: "bad" }, "← here it goes wrong")]), " ", h("span", { class: "hint" }, stepWords(steps[index])));
    place.replaceChildren(drawPages(history, { node, isStale }));
  }
  move(0);
  return h("figure", { class: "explorer store-history", "aria-label": "The history of seq-kv in this run" },
    h("div", { class: "head" }, h("h3", {}, "The history of seq-kv"), h("div", { class: "stepper" }, back, count, forth)),
    words, place, h("figcaption", {}, LEGEND));
}

const NODES = ["n0", "n1"];
const GOALS = {
  stale: "Give a node a stale sum.",
  useless: "Let a node write the flag after an add, and still miss that add.",
  fenced: "Let a node catch up with a fence, and then read.",
};

/** Creates a figure in which the reader sends requests, and chooses the page that answers each read. */
export const historyExplorer = () => new Explorer().element;

class Explorer {
  history = emptyHistory(NODES);
  /** The number of fences of each node. @type {Record<string, number>} */
  fences = {};
  /** The goal that each node's last request has prepared for its next read. @type {Record<string, "useless" | "fenced" | undefined>} */
  prepared = {};
  /** The node whose read awaits the choice of a page. @type {string | null} */
  reader = null;

  words = h("p", { class: "said", role: "status" });
  place = h("div", {});
  goals = new Map(Object.entries(GOALS).map(([name, text]) => [name, h("li", {}, text)]));
  rows = NODES.map((node) => {
    const button = (/** @type {string} */ name, /** @type {() => void} */ act) => action(name, act, `${name} at ${node}`);
    const read = button("Read", () => this.read(node));
    const [add, fence, flag] = [button("Add 1", () => this.add(node)), button("Fence", () => this.fence(node)), button("Write flag = 1", () => this.flag(node))];
    return { node, read, writes: [add, fence, flag], element: h("div", { class: "sender", style: dye(node) }, h("b", {}, node), add, read, fence, flag) };
  });

  element = h("figure", { class: "explorer store-history", "aria-label": "You are the store", onkeydown: (/** @type {KeyboardEvent} */ { key }) => key === "Escape" && this.cancel() },
    h("div", { class: "head" }, h("h3", {}, "You are the store"), h("button", { type: "button", class: "quiet", onclick: () => this.reset() }, "Start over")),
    h("ul", { class: "goals", "aria-label": "Things to try" }, [...this.goals.values()]),
    this.rows.map(({ element }) => element), this.words, this.place, h("figcaption", {}, LEGEND));

  constructor() {
    this.reset();
  }

  reset() {
    this.history = append(append(emptyHistory(NODES), "n0", "sum", "1"), "n0", "sum", "2");
    this.fences = {};
    this.prepared = {};
    this.show("n0 has added 1 twice. Press Read at n1, and choose the page that answers.");
  }

  /** Stands for the whole loop of an add. Its swap succeeds only on the last page. @param {string} node */
  add(node) {
    const sum = this.sumOn(newest(this.history)) + 1;
    this.history = append(this.history, node, "sum", String(sum));
    this.prepared[node] = undefined;
    this.show(`${node} changes the sum to ${sum}. That adds page ${newest(this.history)}, and ${node}'s bookmark moves there. The other bookmark stays.`, node);
  }

  /** @param {string} node */
  fence(node) {
    this.fences[node] = (this.fences[node] ?? 0) + 1;
    this.prepared[node] = this.history.bookmarks[node] < newest(this.history) ? "fenced" : undefined;
    const value = `“${node} ${this.fences[node]}”`;
    this.history = write(this.history, node, "fresh", value);
    this.show(`${node} writes ${value}, a value that no page has. That adds page ${newest(this.history)}, and ${node}'s bookmark moves there, past every add so far.`, node);
  }

  /** @param {string} node */
  flag(node) {
    const before = newest(this.history);
    this.history = write(this.history, node, "flag", "1");
    const page = this.history.bookmarks[node];
    this.prepared[node] = this.sumOn(page) < this.sumOn(before) ? "useless" : undefined;
    this.show(page > before
      ? `The flag was not set on ${node}'s page, so the write adds page ${page}, and the bookmark moves there. Will that work a second time?`
      : `The flag is already 1 on page ${page}. The write changes nothing, so it adds no page, and ${node}'s bookmark stays.`, node);
  }

  /** @param {string} node */
  read(node) {
    if (this.reader === node) return this.cancel();
    const [first, last] = [this.history.bookmarks[node], newest(this.history)];
    const choice = first < last ? `Choose the page that answers: any from ${first} to ${last}.` : `Its bookmark is on the last page, so you can choose only page ${last}.`;
    this.show(`${node} asks for the sum. ${choice}`, node, { awaitsChoice: true });
    this.place.querySelector("button")?.focus();
  }

  /**
   * @param {string} node
   * @param {number} page
   */
  answer(node, page) {
    const [sum, current] = [this.sumOn(page), this.sumOn(newest(this.history))];
    const bookmark = page > this.history.bookmarks[node] ? `Its bookmark moves to page ${page}, and cannot go back.` : `Its bookmark stays on page ${page}.`;
    this.history = answerFrom(this.history, node, page);

    const isStale = sum < current;
    const goal = isStale ? "useless" : "fenced";
    if (isStale) this.reach("stale");
    if (this.prepared[node] === goal) this.reach(goal);
    this.prepared[node] = undefined;
    this.show(`${node} reads ${sum}${isStale ? `, a stale sum: the last page has ${current}` : ", the current sum"}. ${bookmark}`, node, { isStale });
    this.focusRead(node);
  }

  cancel() {
    const { reader } = this;
    if (reader === null) return;
    this.show(`${reader}'s read is cancelled.`);
    this.focusRead(reader);
  }

  /** @param {keyof typeof GOALS} name */
  reach(name) {
    const goal = this.goals.get(name);
    goal?.replaceChildren(h("span", { class: "unseen" }, "Done: "), GOALS[name]);
    goal?.classList.add("reached");
  }

  /**
   * @param {string} words
   * @param {string} [node] the sender of the request
   * @param {{ awaitsChoice?: boolean, isStale?: boolean }} [options]
   */
  show(words, node, { awaitsChoice, isStale } = {}) {
    const reader = this.reader = awaitsChoice && node ? node : null;
    const isFull = this.history.pages.length >= PAGES_MAX;
    for (const row of this.rows) {
      row.read.setAttribute("aria-pressed", String(row.node === reader));
      for (const button of row.writes) enable(button, !isFull);
    }
    this.words.textContent = isFull ? `${words} The figure is full; start over to write again.` : words;
    this.place.replaceChildren(drawPages(this.history, { node, isStale, choose: reader === null ? undefined : (page) => this.answer(reader, page) }));
  }

  /** @param {string} node */
  focusRead(node) {
    this.rows[NODES.indexOf(node)].read.focus({ preventScroll: true });
  }

  /** @param {number} page */
  sumOn(page) {
    return Number(this.history.pages[page].values.get("sum") ?? 0);
  }
}

/**
 * Creates a button that keeps the focus when `enable` turns it off, which a `disabled` one does not.
 * @param {string} text
 * @param {() => void} act
 * @param {string} [label]
 */
function action(text, act, label) {
  const button = h("button", { type: "button", "aria-label": label }, text);
  button.addEventListener("click", () => button.getAttribute("aria-disabled") !== "true" && act());
  return button;
}

/** @type {(button: HTMLElement, isEnabled: boolean) => void} */
const enable = (button, isEnabled) => button.setAttribute("aria-disabled", String(!isEnabled));
