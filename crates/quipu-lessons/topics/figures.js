// The common parts of the nodes in `*/figure.js`, which act out the topics that have no task.

/**
 * @typedef {(event: any, cx: any) => Promise<void>} Node
 * @typedef {(request: any, cx: any) => object | Promise<object>} Handler Returns the fields of the reply.
 * @typedef {Record<string, number>} Counts
 */

/**
 * Returns a node that answers each request with the handler of its type.
 * @param {Record<string, Handler>} handlers
 * @returns {Node}
 */
export function server(handlers) {
  return async (event, cx) => {
    if (!(event.type in handlers)) return;
    const fields = await handlers[event.type](event, cx);
    cx.reply(event, { type: `${event.type}_ok`, ...fields });
  };
}

/**
 * Returns a server whose state has counts under each of `fields`. It sends them to its peers every 200 ms, and merges them by maximum.
 * @param {string[]} fields
 * @param {Record<string, Handler>} handlers
 * @returns {Node}
 */
export function replica(fields, handlers) {
  return async (event, cx) => {
    switch (event.type) {
      case "start":
        for (const field of fields) cx.state[field] = {};
        return cx.after(200, "tell");
      case "timer":
        for (const peer of cx.peers) cx.send(peer, { type: "merge", ...cx.state });
        return cx.after(200, "tell");
      case "merge":
        for (const field of fields) {
          for (const name in event[field]) raise(cx.state[field], name, event[field][name]);
        }
        return;
      default:
        return server(handlers)(event, cx);
    }
  };
}

/** @type {(counts: Counts, name: string, count: number) => void} */
export function raise(counts, name, count) {
  counts[name] = Math.max(counts[name] ?? 0, count);
}

/** @type {(counts: Counts, name: string, delta: number) => void} */
export function increase(counts, name, delta) {
  counts[name] = (counts[name] ?? 0) + delta;
}

/** @type {(counts: Counts) => number} */
export function sum(counts) {
  return Object.values(counts).reduce((a, b) => a + b, 0);
}

/**
 * Changes a key by compare-and-swap, and returns the value that it has replaced.
 * @type {(store: any, key: string, initial: any, change: (old: any) => any) => Promise<any>}
 */
export async function swap(store, key, initial, change) {
  for (;;) {
    const old = await store.read(key, initial);
    try {
      await store.cas(key, old, change(old), { create: true });
      return old;
    } catch (/** @type {any} */ error) {
      if (error.code !== "precondition-failed") throw error;
    }
  }
}
