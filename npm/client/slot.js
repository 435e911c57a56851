// A limit on the streams of events that the tabs of a browser hold.
//
// A browser opens at most six HTTP/1.1 connections to a server, over all tabs. With six streams, no request
// could be sent. So the tabs tell each other their ranks, and only the highest four hold a stream: visible
// tabs first, and among equals the most recently used.
import { randomId } from "./bytes.js";

const SLOTS = 4;

/** Added to the rank of a visible tab. It exceeds every timestamp. */
const VISIBLE = 1e14;

const LEAVING = ["pagehide", "freeze"];
const EVENTS = [...LEAVING, "pageshow", "resume", "visibilitychange", "focus"];

export class Slot {
  /** True if this tab may hold a stream. Workers and Node always may. */
  isHeld = true;
  #id = randomId();
  /** 0 while the page is unloaded or frozen. */
  #rank = 0;
  /** @type {Map<string, number>} */
  #others = new Map();
  /** @type {BroadcastChannel | undefined} */
  #channel;
  #onChange;

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.#onChange = onChange;
    if (typeof document === "undefined" || typeof BroadcastChannel === "undefined") return;
    this.#channel = new BroadcastChannel("quipu-streams");
    this.#channel.onmessage = ({ data: [id, rank] }) => {
      if (rank > 0 && !this.#others.has(id)) this.#announce();
      if (rank > 0) this.#others.set(id, rank);
      else this.#others.delete(id);
      this.#decide();
    };
    for (const name of EVENTS) addEventListener(name, this.#update, true);
    this.#update();
  }

  close() {
    if (!this.#channel) return;
    for (const name of EVENTS) removeEventListener(name, this.#update, true);
    this.#rank = 0;
    this.#announce();
    this.#channel.close();
  }

  /** @param {Event} [event] */
  #update = (event) => {
    const isLeaving = LEAVING.includes(event?.type ?? "");
    // A closing tab becomes hidden after `pagehide`.
    if (event?.type === "visibilitychange" && document.hidden && this.#rank === 0) return;
    if (isLeaving) this.#others.clear();
    this.#rank = isLeaving ? 0 : Date.now() + (document.hidden ? 0 : VISIBLE);
    this.#announce();
    this.#decide();
  };

  #announce() {
    this.#channel?.postMessage([this.#id, this.#rank]);
  }

  #decide() {
    const ahead = [...this.#others].filter(([id, rank]) =>
      rank === this.#rank ? id > this.#id : rank > this.#rank,
    );
    const isHeld = this.#rank > 0 && ahead.length < SLOTS;
    if (isHeld === this.isHeld) return;
    this.isHeld = isHeld;
    this.#onChange();
  }
}
