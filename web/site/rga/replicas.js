// @ts-check
// Two nodes that run the solution of the task on text, and the edits that turn one text into another.

/** @typedef {import("./layout.js").Letters} Letters */

/** One node. It calls the solution directly, without the simulator, so that a keystroke takes effect at once. */
export class Replica {
  /** @type {{ letters: Letters, newest: number }} */
  state = { letters: {}, newest: 0 };
  #node;

  /**
   * @param {string} source the solution in JavaScript, never code from a user. It must not `await`.
   * @param {string} name
   */
  constructor(source, name) {
    this.name = name;
    this.#node = new Function(`${source}\nreturn node;`)();
    this.#handle({ type: "start" });
  }

  /** @returns {string} */
  get text() {
    return this.#handle({ type: "read" })[0].text;
  }

  /** @param {Edit} edit */
  apply({ position, length, text }) {
    if (length > 0) this.#handle({ type: "delete", position, length });
    if (text) this.#handle({ type: "insert", position, text });
  }

  /**
   * Fires the node's timer, and delivers its messages.
   * @param {Replica} peer
   */
  tell(peer) {
    for (const message of this.#handle({ type: "timer" }, [peer.name])) peer.#handle(message);
  }

  /**
   * Returns the replies and messages that an event causes.
   * @param {object} event
   * @param {string[]} [peers]
   */
  #handle(event, peers = []) {
    /** @type {any[]} */
    const sent = [];
    const send = (/** @type {unknown} */ _, /** @type {object} */ body) => sent.push(structuredClone(body));
    this.#node(event, { me: this.name, state: this.state, peers, send, reply: send, after() {} });
    return sent;
  }
}

/**
 * The replacement of `length` characters at `position` by `text`. A character is a Unicode code point.
 * @typedef {{ position: number, length: number, text: string }} Edit
 */

/**
 * Returns the edit that turns one text into another. The selection decides what the texts cannot, such as which `a` of `aa` is new.
 * @param {string} before
 * @param {string} after
 * @param {object} [selection] offsets in UTF-16 units, as a text field gives them
 * @param {number} [selection.start] the start of the selection before the edit
 * @param {number} [selection.caret] the caret after the edit
 * @returns {Edit}
 */
export function editBetween(before, after, { start = before.length, caret = 0 } = {}) {
  const [old, now] = [[...before], [...after]];
  const suffixMax = Math.min(old.length, [...after.slice(caret)].length);
  let suffix = 0;
  while (suffix < suffixMax && old.at(-1 - suffix) === now.at(-1 - suffix)) suffix += 1;

  const prefixMax = Math.min([...before.slice(0, start)].length, old.length - suffix, now.length - suffix);
  let position = 0;
  while (position < prefixMax && old[position] === now[position]) position += 1;
  return { position, length: old.length - suffix - position, text: now.slice(position, now.length - suffix).join("") };
}
