// The time and the actions that several views of a cluster share.

import { getEngine } from "../engine.js";
import { traceOfStory } from "./film.js";
import { eventAt, prepare, storesOf, watched } from "./trace.js";

/** The time that is added when somebody acts near the end. */
const AFTERMATH = 1200;
/** The time before the first action at which the film begins. */
const LEAD = 30;

/**
 * Plays one or more programs through the same actions. They come from a scene, from the moves of a reader who is the network, or
 * from the story of a failing run.
 */
export class Player {
  /**
   * `programs` is a list of `{ title, program, poster, failure }`, and `setup` a setup of the engine. Until the first simulation ends,
   * the posters are shown. If the setup has `moves`, the reader is the network from the start.
   */
  constructor(programs, { moves, ...setup }) {
    this.programs = programs;
    /** @type {any} The scene, with the reader's changes. */
    this.scene = { ...setup, seed: setup.seed ?? 1, actions: [...setup.actions] };
    /** The setup that is shown: the scene, unless the reader is the network. */
    this.setup = this.scene;
    /** @type {import("../types.d.ts").Move[] | null} */
    this.moves = moves ?? null;
    /** The event that the reader has selected. Several can have the same time. */
    this.event = undefined;
    this.script = setup;
    const nothing = { messages: [], states: [], replies: [], problem: null };
    this.traces = programs.map(({ program, poster }) => prepare({ ...nothing, ...poster }, this.setup, program));
    this.isReady = false;
    this.time = programs.some(({ poster }) => poster) ? (setup.moment ?? setup.until) : 0;
    this.speed = 0.2;
    this.isPlaying = false;
    /** True once the reader has used the controls. */
    this.isTouched = this.moves !== null;
    this.listeners = new Set();
    this.turn = 0;
  }

  get isByHand() {
    return this.setup !== this.scene;
  }

  get isStory() {
    return this.programs[0].failure !== undefined;
  }

  /** True while the simulator plays the scene, in which the reader can cut links and stop nodes. */
  get isScripted() {
    return !this.isByHand && !this.isStory;
  }

  /** Calls a function with "run" before and "trace" after each simulation, "time" when the time changes, and "problem". */
  on(listener) {
    this.listeners.add(listener);
  }

  emit(what, error) {
    for (const listener of this.listeners) listener(what, error);
  }

  /**
   * Simulates everything from the beginning. An earlier call that is still running is ignored. Returns true if there is
   * something new to show.
   */
  async run() {
    const turn = ++this.turn;
    const { scene, moves } = this;
    let setup = scene;
    const traces = [];
    this.emit("run");
    try {
      const engine = await getEngine();
      for (const { program, failure } of this.programs) {
        let trace;
        if (failure) trace = traceOfStory(failure, await engine.reenact(program, failure));
        else if (moves) trace = await engine.byHand(program, scene, moves);
        else trace = await engine.cluster(program, storesOf(program).length > 0 ? scene : watched(scene));
        if (moves) setup = { nodeCount: scene.nodeCount, game: scene.game, actions: trace.actions, until: moves.length };
        traces.push(prepare(trace, setup, program));
        if (turn !== this.turn) return false;
      }
    } catch (error) {
      // The reader may have stopped the engine, or left the page.
      if (error.name !== "AbortError") this.emit("problem", error);
      return false;
    }
    this.traces = traces;
    this.setup = setup;
    this.event = undefined;
    if (moves) this.time = setup.until;
    this.isReady = true;
    this.emit("trace");
    return true;
  }

  /** Plays other programs through the same actions. */
  async change(programs) {
    this.isTouched = true;
    this.programs = programs;
    if (await this.run() && !this.moves) this.replay();
  }

  /** Makes the reader the network, with these moves so far. With null, the scene returns. */
  async playByHand(moves) {
    this.isTouched = true;
    this.pause();
    this.moves = moves;
    if (await this.run() && !moves) this.stand();
  }

  /** @param {import("../types.d.ts").Move} move */
  move(move) {
    return this.playByHand([...(this.moves ?? []), move]);
  }

  /** Stands at a time of the original scene, with these programs. `names` select the event that is shown. */
  async visit(programs, time, names) {
    this.isTouched = true;
    this.pause();
    this.programs = programs;
    if (await this.reset()) this.seek(time, eventAt(this.traces[0], time, names));
  }

  /** Adds an action at the time that is shown, even if that is in the past. */
  act(action) {
    if (this.moves) return action.request && this.move({ kind: "request", ...action });
    this.isTouched = true;
    this.setup.actions.push({ at: Math.round(this.time) + 1, ...action });
    this.setup.actions.sort((a, b) => a.at - b.at);
    this.setup.until = Math.max(this.setup.until, this.time + AFTERMATH);
    this.setup.moment = undefined;
    this.start();
    return this.run();
  }

  /** Forgets what was done by hand. */
  reset() {
    const { until, moment, actions } = this.script;
    Object.assign(this.scene, { until, moment, actions: [...actions] });
    this.moves = null;
    return this.run();
  }

  /** True if the link is cut, or the node stopped, at the time that is shown. */
  isCut(one, other) {
    const ends = [one, other].map(end);
    const isIt = (pair) => pair !== undefined && ends.every((name) => pair.map(end).includes(name));
    return this.lastAction(({ cut, heal }) => isIt(cut ?? heal))?.cut !== undefined;
  }

  isStopped(node) {
    return this.lastAction((action) => action.kill === node || action.restart === node)?.kill !== undefined;
  }

  lastAction(matches) {
    return this.setup.actions.findLast((action) => action.at <= this.time && matches(action));
  }

  seek(time, event) {
    this.event = event;
    this.time = Math.max(0, Math.min(time, this.setup.until));
    this.emit("time");
  }

  /** Shows the moment that tells the story. */
  stand() {
    this.pause();
    this.seek(this.setup.moment ?? this.setup.until);
  }

  /** Moves to the next event, or to the previous one. */
  step(direction) {
    this.isTouched = true;
    this.pause();
    const events = this.traces.flatMap((trace) => trace.events.filter((event) => !event.isQuiet || event === this.event)).sort((a, b) => a.at - b.at);
    const shown = this.event ? events.indexOf(this.event) : events.findLastIndex(({ at }) => at <= this.time);
    const next = events[shown + direction];
    this.seek(next?.at ?? (direction > 0 ? this.setup.until : 0), next);
  }

  /** Plays, or shows the telling moment at once if the reader prefers less motion. */
  start() {
    if (matchMedia("(prefers-reduced-motion: reduce)").matches) this.stand();
    else this.play();
  }

  /** Plays from the first action on. */
  replay() {
    const begin = Math.min(...this.setup.actions.map(({ at }) => at - LEAD));
    this.time = begin > 0 && begin < this.setup.until ? begin : 0;
    this.start();
  }

  play() {
    if (this.isPlaying) return;
    if (this.time >= this.setup.until) return this.replay();
    this.isPlaying = true;
    let last = performance.now();
    const frame = (now) => {
      if (!this.isPlaying) return;
      if (this.isReady) this.seek(this.time + (now - last) * this.speed);
      last = now;
      if (this.time >= this.setup.until) this.pause();
      else requestAnimationFrame(frame);
    };
    requestAnimationFrame(frame);
    this.emit("time");
  }

  pause() {
    this.isPlaying = false;
    this.emit("time");
  }
}

/** An end of a link. A node is cut off from all stores at once. */
const end = (name) => (/^n\d+$/.test(name) ? name : "stores");
