// @ts-check
// The reference of the calls of a node, each with its result and its errors.

import { h } from "./dom.js";

/**
 * Calls in JavaScript and in Python, where that differs, their meaning, and what code that needs them contains.
 * @type {[string | [string, string], string, RegExp?][]}
 */
const CALLS = [
  ["cx.state", "This node's memory, which the cluster displays. It starts empty, as `{}`, so give each field its first value on the event `start`. It is lost when the node stops."],
  [["event.type", "event[\"type\"]"], "The kind of event: `start`, `timer`, a request such as `add`, or the `type` of a peer's message."],
  [["event.from", "event[\"from\"]"], "The node that sent a message. Only messages from other nodes have it.", /\.send\(/],
  ["cx.reply(event, body)", "Answers a request, or sends a message back to the node that an event came from. Throws if the request was already answered."],
  ["cx.send(peer, body)", "Sends a message to another node. Returns immediately; the message may be lost, repeated or overtaken. Throws if there is no such node.", /\.send\(/],
  ["cx.after(ms, name)", "Sets a timer: the node gets a `timer` event with this `name`. Returns nothing.", /\.after\(/],
  ["await cx.sleep(ms)", "Waits while the node handles other events.", /\.sleep\(/],
  ["cx.me, cx.peers, cx.nodes", "The ID of this node, the IDs of the other nodes, and all IDs.", /\.(me|peers|nodes)\b/],
  ["cx.random()", "A random number from 0 up to, but not including, 1. It depends on the seed of the run.", /\.random\(/],
  ["await cx.read(key, default)", "Returns the value in the store `seq-kv`, or the default if there is none. Without a default, it throws `key-does-not-exist`.", /\.read\(/],
  ["await cx.write(key, value)", "Writes a value. Returns nothing.", /\.write\(/],
  [["await cx.cas(key, from, to, { create: true })", "await cx.cas(key, old, new, create=True)"],
    "Writes the new value if the store still holds the old one. Otherwise it writes nothing and throws `precondition-failed`. " +
    "Without `create`, it throws `key-does-not-exist` if there is no value yet.", /\.cas\(/],
  ["cx.kv(\"lin-kv\")", "Another store, with the same three calls.", /\.kv\(/],
  ["error.code", "The kind of store error. After `timeout`, the change may or may not have happened. An uncaught error makes the request fail.", /\.(read|write|cas)\(/],
  ["cx.persist(value)", "Writes to this node's disk. After a restart, the `start` event has the last value in `recovered`.", /\.persist\(/],
];

/** @param {string} text */
export const inline = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));

/**
 * The calls that some code needs, or all.
 * @param {string} language
 * @param {string} [code]
 */
export function reference(language, code) {
  const form = (/** @type {string | [string, string]} */ call) => (Array.isArray(call) ? call[language === "python" ? 1 : 0] : call);
  return h("dl", { class: "reference" }, CALLS.filter(([, , pattern]) => !code || !pattern || pattern.test(code)).map(([call, meaning]) => [h("dt", {}, h("code", {}, form(call))), h("dd", {}, inline(meaning))]));
}
