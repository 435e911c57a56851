// Connects learners' nodes with the simulator. WebAssembly calls the methods of `Nodes`; see `crates/quipu-web`.

import * as module from "../module/quipu_web.js";
import { attributing } from "./attribution.js";
import { freeMemory, limited } from "./guard.js";
import { problemOf } from "./runtime.js";

/** The largest number of steps in a window of virtual time, in milliseconds. More means that messages multiply. */
const STEPS_MAX = 20_000;
const WINDOW = 100;
const CONSOLE_LINES_MAX = 1000;

/** The services in the order of `Service::ALL`. */
const SERVICES = ["seq-kv", "lin-kv", "lww-kv", "lin-tso"];

/** The error and the value of each outcome that needs no text. */
const BRIEF = [[null, undefined], ["key-does-not-exist", "key does not exist"], ["precondition-failed", "precondition failed"]];

/** Advice on the errors of stores that a program does not catch, by call and code. */
const ADVICE = {
  "read key-does-not-exist": "The second argument of `read` is the answer in that case.",
  "cas key-does-not-exist": "With the option `create`, `cas` creates the key.",
  "cas precondition-failed": "Another node was faster. Catch the error, read again, and try again.",
  timeout: "The store did not answer within a second, so nobody knows whether it has done it.",
};

/** True for `{ type: "add_ok" }` and `{ type: "read_ok", value }` with an integer. */
function isReplyOfCounter(body) {
  for (const name in body) if (name !== "type" && name !== "value") return false;
  return body.type === "add_ok" ? !("value" in body) : body.type === "read_ok" && Number.isSafeInteger(body.value);
}

/** True for questions about an integer, which need no JSON. */
function isAboutNumbers(service, { type, key, from, to, value }) {
  if (typeof key !== "string" || !SERVICES.includes(service) || service === "lin-tso") return false;
  if (type === "read") return true;
  return type === "cas" ? Number.isSafeInteger(from) && Number.isSafeInteger(to) : Number.isSafeInteger(value);
}

/** The nodes of one run. */
export class Nodes {
  /** The first error, after which nothing more happens. */
  problem = null;
  /** The types of all replies. */
  replies = new Set();
  /** The lines that nodes have printed. */
  console = [];
  /** Errors of stores that the program did not catch, each with its line, the first node, and the number of times. */
  uncaught = [];
  /** The memory of nodes after each change, if it is watched. */
  states = [];
  /** Each message between nodes, and each request other than a read, with the memory before and after it, if that is watched. */
  steps = [];
  /** The node and the origin of each call to a store, if the memory is watched. */
  asks = [];
  /** The seed with which each node has started last. */
  seeds = [];
  #program;
  #watches;
  #forgets;
  #isTrusted;
  /** The number of clusters that have started. The output of the first one is kept. */
  #clusters = 0;
  #members = new Map();
  #last = new Map();
  #count = 0;
  #steps = 0;
  /** The window of each node's last step. Their clocks may differ. */
  #windows = new Map();

  /**
   * `program` creates members; see `runtime.js`. With `watches`, the memory of each node is recorded. With `forgets`, an
   * error ends only the cluster in which it happens. `isTrusted` raises the limit on memory; see `guard.js`.
   */
  constructor(program, { watches = false, forgets = false, isTrusted = false } = {}) {
    this.#isTrusted = isTrusted;
    this.#forgets = forgets;
    this.#program = watches ? attributing(program) : program;
    this.#watches = watches;
  }

  create() {
    return ++this.#count;
  }

  remove(node) {
    this.#members.delete(node);
  }

  /** Describes the first error, if there is one. */
  firstError() {
    if (!this.problem) return undefined;
    const { line, message } = this.problem;
    return line ? `line ${line}: ${message}` : message;
  }

  forgetError() {
    [this.problem, this.#steps] = [null, 0];
  }

  start(node, now, place, count, seed, recovered) {
    const names = Array.from({ length: count }, (_, index) => `n${index}`);
    const me = names[place];
    if (now === 0) freeMemory(this.#isTrusted);
    if (now === 0 && place === 0) {
      this.#clusters += 1;
      if (this.#forgets) this.forgetError();
    }
    this.#last.delete(me);
    this.seeds.length = count;
    this.seeds[place] = seed;
    this.#guard(me, () => {
      const member = this.#program.member(this.#host(node, me), { me, nodes: names, seed });
      this.#members.set(node, member);
    });
    this.#step(node, now, (member) => member.start(now, recovered === "" ? null : JSON.parse(recovered)));
  }

  request(node, now, number, body) {
    this.#step(node, now, (member) => member.request(now, number, JSON.parse(body)), this.#watches && { from: null, body: JSON.parse(body) });
  }

  requestAdd(node, now, number, delta) {
    this.#step(node, now, (member) => member.request(now, number, { type: "add", delta }), this.#watches && { from: null, body: { type: "add", delta } });
  }

  requestRead(node, now, number) {
    this.#step(node, now, (member) => member.request(now, number, { type: "read" }));
  }

  peer(node, now, from, body) {
    this.#step(node, now, (member) => member.peer(now, `n${from}`, JSON.parse(body)), this.#watches && { from: `n${from}`, body: JSON.parse(body) });
  }

  timer(node, now, number) {
    this.#step(node, now, (member) => member.timer(now, number));
  }

  answer(node, now, question, error, value) {
    this.#step(node, now, (member) => {
      if (error === "") member.answer(now, question, null, value === "" ? undefined : JSON.parse(value));
      else member.answer(now, question, error, value);
    });
  }

  answerNumber(node, now, question, value) {
    this.#step(node, now, (member) => member.answer(now, question, null, value));
  }

  answerBriefly(node, now, question, outcome) {
    const [error, value] = BRIEF[outcome];
    this.#step(node, now, (member) => member.answer(now, question, error, value));
  }

  #host(node, me) {
    let questions = 0;
    let timers = 0;
    return {
      send: (to, body) => module.send(Number(to.slice(1)), JSON.stringify(body)),
      reply: (request, body) => {
        this.replies.add(body.type);
        if (!isReplyOfCounter(body) || !module.replyNumber(node, request, body.value)) {
          try {
            module.reply(node, request, JSON.stringify(body));
          } catch (error) {
            // A stack has ten frames. Those of the module can push the learner's line out of it.
            throw error.name === "Error" ? new Error(error.message) : error;
          }
        }
      },
      ask: (service, body, origin) => {
        if (isAboutNumbers(service, body)) {
          const { key, from, to, value, create_if_not_exists } = body;
          module.askNumber(SERVICES.indexOf(service), key, from, to ?? value, create_if_not_exists ?? false);
        } else {
          module.ask(service, JSON.stringify(body));
        }
        if (this.#watches) this.asks.push({ node: me, origin });
        return ++questions;
      },
      timer: (ms) => {
        module.wake(ms, ++timers);
        return timers;
      },
      persist: (value) => module.persist(JSON.stringify(value)),
      log: (text) => {
        if (this.#clusters === 1 && this.console.length < CONSOLE_LINES_MAX) this.console.push({ node: me, at: this.#members.get(node)?.now ?? 0, text });
      },
      uncaught: ({ call, code, message, line }) => this.#uncaught(me, line, call, code, message),
    };
  }

  #uncaught(node, line, call, code, text) {
    if (this.#clusters > 1) return;
    const advice = ADVICE[`${call} ${code}`] ?? ADVICE[code];
    // The text of a refused swap has its values. All refusals of one line count as one error.
    const reason = code === "precondition-failed" ? "the key has another value" : text;
    const message = `\`${call}\` failed: ${reason}.${advice ? ` ${advice}` : ""}`;
    const known = this.uncaught.find((error) => error.line === line && error.message === message);
    if (known) known.count += 1;
    else this.uncaught.push({ line, message, node, count: 1 });
  }

  #step(node, now, step, input) {
    const member = this.#members.get(node);
    if (!member || this.problem) return;
    this.#guard(member.me, () => {
      const window = Math.floor(now / WINDOW);
      if (window !== this.#windows.get(member.me)) this.#steps = 0;
      this.#windows.set(member.me, window);
      if (++this.#steps > STEPS_MAX) throw new Error("The nodes send ever more messages. Does each message cause several others?");
      step(member);
    });
    // The recorded memory takes as much space as the memory itself.
    if (this.#watches) this.#guard(member.me, () => this.#note(member, now, input));
  }

  #guard(me, action) {
    try {
      limited(action);
    } catch (error) {
      this.problem ??= problemOf(error, me);
    }
  }

  #note(member, at, input) {
    const [node, state, before] = [member.me, member.state(), this.#last.get(member.me)];
    const after = JSON.stringify(state) === JSON.stringify(before) ? before : state;
    if (input) this.steps.push({ at, node, ...input, before, after });
    if (after === before) return;
    this.#last.set(node, state);
    this.states.push({ node, at, state });
  }
}
