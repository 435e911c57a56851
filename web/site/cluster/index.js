// The live cluster: one or more programs on the same actions, with their states, a timeline, and words for what happens.

import { h } from "../dom.js";
import { liveHistory } from "../history/index.js";
import { isTree } from "../rga/layout.js";
import { drawTree } from "../rga/tree.js";
import { buttons } from "./actions.js";
import { drawState } from "./cords.js";
import { Network } from "./network.js";
import { Player } from "./player.js";
import { timeline } from "./timeline.js";
import { latest } from "./trace.js";
import { hasContent, number, requestWords } from "./words.js";

/** The time for which a merge stays highlighted, in milliseconds of the cluster. */
const GLOW = 130;

/** The time for which a figure stands at its telling moment before it plays, in milliseconds. */
const HOLD = 1200;

/**
 * Creates a live cluster. `programs` is a list of `{ title, program }`, whose titles may be elements. It stands at its telling
 * moment, and plays when it is first seen. `figure` is the name of its own page. The `topic` of stale reads shows the
 * store's history instead of the states.
 */
export function liveCluster(programs, setup, workload, figure, topic = figure) {
  const player = new Player(programs, setup);
  const views = programs.map(({ title }, index) => new View(player, index, title, workload, topic === "stale-reads"));
  const problem = h("p", { class: "problem", role: "alert" });
  const element = h("div", { class: `cluster views-${programs.length}`, role: "group", "aria-label": "Live cluster" },
    h("div", { class: "views" }, views.map((view) => view.element)),
    timeline(player, figure), problem);
  player.on((what, error) => {
    if (what === "problem") problem.textContent = `The cluster cannot run: ${error.message}`;
    const found = player.traces.find((trace) => trace.problem)?.problem;
    if (what === "trace") problem.textContent = found ? `${found.line ? `Line ${found.line}: ` : ""}${found.message}` : "";
    for (const view of views) view.update(what);
  });
  const resize = () => views.forEach((view) => view.update("size"));
  new ResizeObserver(resize).observe(element);
  // The caller inserts the element at once. Laying it out before the first frame avoids a shift.
  queueMicrotask(resize);
  playWhenSeen(element, player);
  return { element, player };
}

/** Resolves when the element is first seen. */
function seen(element) {
  return new Promise((resolve) => {
    const observer = new IntersectionObserver((entries) => {
      if (!entries.some((entry) => entry.isIntersecting)) return;
      observer.disconnect();
      resolve();
    }, { threshold: 0.3 });
    observer.observe(element);
  });
}

async function playWhenSeen(element, player) {
  const canPlay = await player.run();
  if (canPlay && !player.isTouched) player.stand();
  await seen(element);
  await new Promise((resume) => setTimeout(resume, HOLD));
  if (canPlay && !player.isTouched && element.isConnected) player.replay();
}

/** One program: the network, a column for each node, and the last event in words. */
class View {
  constructor(player, index, title, workload, showsHistory) {
    Object.assign(this, { player, index, workload });
    this.network = new Network(player, index);
    this.network.shown = (node) => this.count(node);
    this.tally = h("output", { class: "tally" });
    this.columns = h("div", { class: "columns" });
    this.words = h("p", { class: "happening" }, " ");
    const head = h("div", { class: "head" }, typeof title === "string" ? h("h2", {}, title) : (title ?? h("span")), this.tally);
    this.history = showsHistory ? liveHistory() : null;
    this.element = h("div", { class: "view" }, head, this.network.element, this.columns, this.words, this.history?.element);
  }

  update(what) {
    const trace = this.player.traces[this.index];
    const width = this.element.clientWidth;
    const shape = `${width} ${trace.nodes.length} ${this.player.traces.map(({ stores }) => stores)}`;
    if (width > 0 && this.shape !== shape) {
      this.shape = shape;
      this.network.layout(width);
      this.layoutColumns(trace);
    }
    if (what === "trace") this.drawn = new Map();
    if (!this.cells) return;
    this.network.update();
    this.updateColumns(trace);
    this.updateTally(trace);
    this.updateWords(trace);
    // A poster has no messages to derive the history from.
    if (this.player.isReady) this.history?.update(trace, this.player.time);
  }

  layoutColumns({ nodes, stores }) {
    const names = [...nodes, ...stores];
    this.drawn = new Map();
    this.cells = names.map((name) => ({ name, state: h("div", { class: "state" }), request: h("div", { class: "request" }) }));
    this.columns.style.gridTemplateColumns = `repeat(${names.length}, minmax(0, 1fr))`;
    this.columns.replaceChildren(...this.cells.map(({ name, state, request }, at) => {
      const isNode = at < nodes.length;
      return h("div", { class: "column", style: isNode ? `--dye: var(--dye-${at % 6})` : "" },
        state, isNode && request, isNode && buttons(this.player, name, this.workload));
    }));
  }

  updateColumns(trace) {
    const { time } = this.player;
    for (const { name, state, request } of this.cells) {
      const entry = latest(trace.states[name], time);
      const merged = trace.events.findLast((event) => event.merges && event.node === name && event.at <= time && time < event.at + GLOW);
      const words = lastRequest(trace.requests[name], time);
      const reading = this.reading(name);
      const text = entry?.state && reading && this.count(name) === undefined ? requestWords(reading) : "";
      const isStopped = this.player.isStopped(name);
      const key = `${entry?.at} ${merged?.at} ${words} ${text} ${isStopped}`;
      if (this.drawn.get(name) === key) continue;
      this.drawn.set(name, key);
      for (const button of state.parentElement.querySelectorAll("button")) button.disabled = isStopped;
      state.replaceChildren(text && h("div", { class: "reading" }, text), ...this.drawState(name, entry?.state, trace.nodes, merged?.merges));
      request.textContent = words;
      request.classList.toggle("wrong", this.count(name) === undefined && isImpossible(latest(trace.requests[name], time), trace.requests, time));
    }
  }

  drawState(name, state, nodes, merges) {
    if (this.history) return [];
    if (!isTree(state?.letters)) return drawState(state, nodes, merges);
    return [drawTree(state.letters, this.element.clientWidth / this.cells.length - 4, `The tree at ${name}`).element];
  }

  updateWords({ events }) {
    const event = latest(events, this.player.time);
    if (this.event === event) return;
    this.event = event;
    const words = event?.words.map((part) => (typeof part === "string" ? part : h("span", { class: "merge" }, h("b", {}, part.label), ` ${part.text}`)));
    this.words.replaceChildren(...(words ?? [" "]));
  }

  /** Shows the sum of all acknowledged adds. At the end, nodes and stores that have another number are marked. */
  updateTally({ requests, nodes, stores, states }) {
    const { time, setup } = this.player;
    const adds = Object.values(requests).flat().filter((add) => "delta" in add.request && isServed(add, time));
    const sum = adds.reduce((total, { request }) => total + request.delta, 0);
    this.tally.textContent = adds.length > 0 ? `added: ${sum}` : "";
    const mark = (element, value) => {
      element.classList.toggle("wrong", time >= setup.until && value !== undefined && adds.length > 0 && value !== sum);
    };
    for (const node of nodes) mark(this.network.circles.get(node).element, this.player.isStopped(node) ? undefined : this.count(node));
    for (const store of stores) {
      const numbers = Object.values(latest(states[store], time)?.state ?? {}).filter((value) => typeof value === "number");
      mark(this.network.stores.get(store), numbers.length === 1 ? numbers[0] : undefined);
    }
  }

  /** The number that a client would read from a node, if it is a number. */
  count(node) {
    const value = this.reading(node)?.value;
    return typeof value === "number" ? Number(number(value)) : undefined;
  }

  /** The reply that a client would get to a read now. Nodes that ask a store are not read for this. */
  reading(node) {
    return latest(this.player.traces[this.index].readings[node], this.player.time)?.body;
  }
}

/** True if a request had been answered, and not by an error. */
const isServed = ({ answer }, time) => answer?.at <= time && answer.body.type !== "error";

/** True if a counter has answered a read with a sum that no order of the adds explains. */
function isImpossible(read, requests, time) {
  const value = read?.request.type === "read" && read.answer?.at <= time ? read.answer.body.value : null;
  if (typeof value !== "number") return false;
  const adds = Object.values(requests).flat().filter(({ request }) => "delta" in request);
  const sum = (matches) => adds.filter(matches).reduce((total, { request }) => total + request.delta, 0);
  const known = (add) => isServed(add, read.at);
  const isOpen = (add) => !known(add) && add.at < read.answer.at;
  const [least, most] = [-1, 1].map((sign) => sum((add) => known(add) || (isOpen(add) && add.request.delta * sign > 0)));
  return value < least || value > most;
}

/** The last request to a node, with its answer if there is one yet. */
function lastRequest(requests, time) {
  const last = latest(requests, time);
  if (!last) return "";
  const words = requestWords(last.request);
  if (!last.answer || last.answer.at > time) return `${words} …`;
  return hasContent(last.answer.body) ? `${words}: ${requestWords(last.answer.body)}` : `${words} ✓`;
}
