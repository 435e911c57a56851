// @ts-check
// The calls of the nodes to stores, each with its answer, and with the value of its key before and after it.

import { same } from "./words.js";

/**
 * @typedef {import("../types.d.ts").Body} Body
 * @typedef {import("../types.d.ts").StoreCall} StoreCall
 */

/** True if a store says that a key has no value. */
export const isMissing = (/** @type {Body} */ answer) => answer.type === "error" && /not exist/.test(answer.text);

/** Returns the value that a write or a swap stores. */
export const offered = (/** @type {Body} */ body) => (body.type === "cas" ? body.to : body.value);

/** True if the store has accepted a write or a swap. */
const isAccepted = (/** @type {StoreCall} */ { answer }) => answer?.type === "write_ok" || answer?.type === "cas_ok";

/**
 * Returns the calls in the order of their sending.
 * @param {any[]} messages in the order of sending. One that still waits has no `end`.
 * @param {string[]} stores
 * @param {Record<string, { at: number, state: Body }[]>} states
 * @returns {StoreCall[]}
 */
export function callsOf(messages, stores, states) {
  const marked = messages.filter(({ callId }) => callId !== undefined);
  const replies = new Map(marked.filter(({ from }) => stores.includes(from)).map((reply) => [reply.callId, reply]));

  const calls = marked.filter(({ to, body }) => stores.includes(to) && "key" in body).map((asked) => {
    const { callId: id, request, from: node, to: store, body, sent } = asked;
    const reply = replies.get(id);
    const last = reply ?? asked;
    const isLost = last.arrived === null;
    return {
      id, request, node, store, body, sent, isLost,
      key: typeof body.key === "string" ? body.key : JSON.stringify(body.key),
      served: asked.arrived ?? undefined, answer: reply?.body, ended: reply || isLost ? last.end : undefined,
    };
  });

  for (const store of stores) addValues(calls.filter((call) => call.store === store), states[store] ?? []);
  return calls;
}

/**
 * Returns the call that explains an event: its own, or else the last one that has ended for its request.
 * @param {StoreCall[]} calls
 * @param {import("../types.d.ts").Happening} event
 */
export function callOf(calls, { at, callId, request }) {
  if (callId !== undefined) return calls.find(({ id }) => id === callId);
  return request === undefined ? undefined : calls.findLast((call) => call.request === request && (call.ended ?? Infinity) <= at);
}

/**
 * Adds to each call that a store has served the newest value of its key before and after it, and the calls that it depends on.
 * @param {StoreCall[]} calls
 * @param {{ at: number, state: Body }[]} states
 */
function addValues(calls, states) {
  const served = calls.filter(({ served }) => served !== undefined).sort((a, b) => Number(a.served) - Number(b.served));
  /** @type {Map<string, StoreCall[]>} */
  const byKey = new Map();

  for (const call of served) {
    const earlier = byKey.get(call.key) ?? [];
    const [previous, value] = [earlier.at(-1), offered(call.body)];
    // Several calls can have the same time, so the states alone do not tell them apart.
    call.before = previous && previous.served === call.served ? previous.after : states.findLast(({ at }) => at < Number(call.served))?.state[call.key];
    // An old state can accept a call without any effect on the newest one.
    const isStored = isAccepted(call) && states.some(({ at, state }) => at === call.served && same(state[call.key], value));
    call.after = isStored ? value : call.before;

    call.lastWrite = earlier.findLast(isAccepted);
    call.basis = call.request === undefined ? undefined : earlier.findLast((other) => other.request === call.request);
    earlier.push(call);
    byKey.set(call.key, earlier);
  }
}
