// The live cluster: one or more programs on the same actions, with their states, a timeline, and words for what happens.

import { h } from "../dom.js";
import { liveHistory } from "../history/index.js";
import { isTree } from "../rga/layout.js";
import { drawTree } from "../rga/tree.js";
import { buttons } from "./actions.js";
import { drawCall } from "./call-table.js";
import { callOf } from "./calls.js";
import { drawState } from "./cords.js";
import { sceneOfStory } from "./film.js";
import { handControls, handGoal, handSwitch } from "./hand.js";
import { ROWS, drawMerge } from "./merge.js";
import { Network } from "./network.js";
import { Player } from "./player.js";
import { badge, cardsAt, drawCards } from "./requests.js";
import { timeline } from "./timeline.js";
import { eventAt, latest } from "./trace.js";
import { isImpossible, isServed } from "./verdict.js";
import { number, progressWords, requestWords } from "./words.js";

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
  const element = h("div", { class: `cluster views-${programs.length}`, role: "group", "aria-label": player.isStory ? "The failing run in the cluster" : "Live cluster" },
    h("div", { class: "views" }, views.map((view) => view.element)),
    timeline(player, figure), hasHand(player) && handControls(player), problem);
  player.on((what, error) => {
    if (what !== "time") element.setAttribute("aria-busy", String(what === "run"));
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

/**
 * Creates a cluster that steps through a failing run of a program. It stands at the step that goes wrong.
 * @param {import("../types.d.ts").Program} program
 * @param {import("../types.d.ts").Story} failure
 * @param {string} workload
 */
export function storyCluster(program, failure, workload) {
  return liveCluster([{ title: h("h3", {}, "The same run in the cluster"), program, failure }], sceneOfStory(failure), workload).element;
}

/** True if the reader can be the network. Two programs would each need their own moves. */
const hasHand = (/** @type {Player} */ player) => player.programs.length === 1 && player.scene.game !== undefined;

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
  if (player.isStory) return;
  await seen(element);
  await new Promise((resume) => setTimeout(resume, HOLD));
  if (canPlay && !player.isTouched && element.isConnected) player.replay();
}

/** One program: the network, a column for each node, and the last event in words and as a table. */
class View {
  constructor(player, index, title, workload, showsHistory) {
    Object.assign(this, { player, index, workload });
    this.network = new Network(player, index);
    this.network.shown = (node) => this.count(node);
    this.tally = h("output", { class: "tally" });
    this.columns = h("div", { class: "columns" });
    this.words = h("p", { class: "happening" }, " ");
    this.merge = h("div", { class: "merge" });
    const head = h("div", { class: "head" }, typeof title === "string" ? h("h2", {}, title) : (title ?? h("span")), this.tally, hasHand(player) && handSwitch(player));
    this.history = showsHistory ? liveHistory() : null;
    this.element = h("div", { class: "view" }, head, hasHand(player) && handGoal(player), this.network.element, this.columns,
      h("div", { class: "event" }, this.words, this.merge), this.history?.element);
  }

  update(what) {
    const trace = this.player.traces[this.index];
    const width = this.columns.clientWidth;
    const shape = `${width} ${this.player.isScripted} ${trace.nodes.length} ${this.player.traces.map(({ stores }) => stores)}`;
    if (width > 0 && this.shape !== shape) {
      this.shape = shape;
      this.network.layout(width);
      this.layoutColumns(trace);
    }
    if (what === "trace") this.drawn = new Map();
    if (!this.cells) return;
    const event = trace.events.includes(this.player.event) ? this.player.event : eventAt(trace, this.player.time);
    this.network.update(event?.step ?? event?.call);
    this.updateColumns(trace);
    this.updateTally(trace);
    this.updateEvent(trace, event);
    // A poster has no messages to derive the history from.
    if (this.player.isReady) this.history?.update(trace, this.player.time);
  }

  layoutColumns({ nodes, stores }) {
    const names = [...nodes, ...stores];
    this.drawn = new Map();
    this.cells = names.map((name) => ({ name, state: h("div", { class: "state" }), request: h("div", { class: stores.length > 0 ? "cards-of-node" : "request" }) }));
    this.columns.classList.toggle("with-store", stores.length > 0);
    this.columns.style.gridTemplateColumns = `repeat(${names.length}, minmax(0, 1fr))`;
    this.columns.replaceChildren(...this.cells.map(({ name, state, request }, at) => {
      const isNode = at < nodes.length;
      return h("div", { class: "column", style: isNode ? `--dye: var(--dye-${at % 6})` : "" },
        state, isNode && request, isNode && !this.player.isStory && buttons(this.player, name, this.workload));
    }));
  }

  updateColumns(trace) {
    const { time } = this.player;
    for (const { name, state, request } of this.cells) {
      const entry = latest(trace.states[name], time);
      const last = latest(trace.requests[name], time);
      // The history of the store tells of the earlier requests, and needs their room.
      const listed = (at) => cardsAt(trace, name, at, this.history ? 1 : undefined);
      const cards = trace.stores.length > 0 && listed(time);
      const words = cards ? JSON.stringify(cards) : last ? progressWords(last, time) : "";
      const reading = this.reading(name);
      const text = !this.player.isStopped(name) && reading && this.count(name) === undefined ? requestWords(reading) : "";
      const isStopped = this.player.isStopped(name);
      const key = `${entry?.at} ${words} ${text} ${isStopped}`;
      if (this.drawn.get(name) === key) continue;
      this.drawn.set(name, key);
      for (const button of state.parentElement.querySelectorAll("button")) button.disabled = isStopped;
      state.parentElement.querySelector(".timer")?.toggleAttribute("hidden", !trace.timers.includes(name));
      state.parentElement.querySelector(".restart")?.toggleAttribute("hidden", !(this.player.isByHand && this.player.scene.game.restarts));
      state.replaceChildren(text && h("div", { class: "reading" }, text), ...this.drawState(name, entry?.state, trace.nodes));
      if (cards) {
        // An invisible copy of the final list reserves its room, so that the controls below stay in place.
        request.replaceChildren(drawCards(cards), h("div", { "aria-hidden": "true" }, drawCards(listed(Number.MAX_VALUE))));
        continue;
      }
      request.textContent = words;
      request.classList.toggle("wrong", this.count(name) === undefined && isImpossible(last, Object.values(trace.requests).flat(), time));
    }
  }

  drawState(name, state, nodes) {
    if (this.history) return [];
    if (!isTree(state?.letters)) return drawState(state, nodes);
    return [drawTree(state.letters, this.columns.clientWidth / this.cells.length - 4, `The tree at ${name}`).element];
  }

  /** Shows an event in words, and its merge. The room for the table only grows, so that the controls below it stay in place. */
  updateEvent(trace, event) {
    this.rows = Math.max(this.rows ?? 0, Math.min(trace.rows, ROWS));
    this.merge.style.setProperty("--rows", this.rows);
    this.merge.hidden = this.rows === 0 || (this.history !== null && trace.stores.length > 0);
    // A playing figure would talk without a pause.
    this.words.setAttribute("aria-live", this.player.isTouched && !this.player.isPlaying ? "polite" : "off");
    if (this.event === event) return;

    this.event = event;
    const letter = trace.letters.get(event?.request);
    const named = letter && h("span", { class: "unbroken" }, badge(letter), ":");
    const lead = event?.isGuilty ? h("b", { class: "bad" }, "Here it goes wrong", named ? [", in request ", named] : ":", " ")
      : h("span", {}, named && ["Request ", named, " "]);
    this.words.replaceChildren(lead, event?.words ?? "");

    const call = event && callOf(trace.calls, event);
    const nameOf = ({ request, node }) => trace.letters.get(request) ?? node;
    this.merge.replaceChildren((call ? drawCall(call, nameOf) : event?.step && drawMerge(event.step, trace, this.workload)) ?? "");
  }

  /** Shows the sum of all acknowledged adds. At the end, nodes and stores that have another number are marked. By hand, the verdict decides. */
  updateTally({ requests, nodes, stores, states, verdict }) {
    const { time, setup, isScripted } = this.player;
    const isOver = isScripted && time >= setup.until;
    const adds = Object.values(requests).flat().filter((add) => "delta" in add.request && isServed(add, time));
    const sum = adds.reduce((total, { request }) => total + request.delta, 0);
    this.tally.textContent = adds.length > 0 ? `added: ${sum}` : "";
    const mark = (element, value) => {
      element.classList.toggle("wrong", isOver && value !== undefined && adds.length > 0 && value !== sum);
    };
    for (const node of nodes) mark(this.network.circles.get(node).element, this.player.isStopped(node) ? undefined : this.count(node));
    for (const store of stores) {
      const numbers = Object.values(latest(states[store], time)?.state ?? {}).filter((value) => typeof value === "number");
      mark(this.network.stores.get(store), numbers.length === 1 ? numbers[0] : undefined);
    }
    this.network.circles.get(verdict?.node)?.element.classList.add("wrong");
  }

  /** The number that a client would read from a node, if it is a number. */
  count(node) {
    const value = this.reading(node)?.value;
    return typeof value === "number" ? Number(number(value)) : undefined;
  }

  /** The reply that a client would get to a read now. Nodes that ask a store are not read for this. */
  reading(node) {
    const { readings, states } = this.player.traces[this.index];
    const [reading, state] = [readings, states].map((lists) => latest(lists[node], this.player.time));
    // Just after a change, it is the next hidden read that shows it.
    const next = this.player.isScripted && reading?.at < state?.at && readings[node].find(({ at }) => at > state.at);
    return (next || reading)?.body;
  }
}
