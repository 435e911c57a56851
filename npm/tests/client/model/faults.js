// Faults of a browser, for one storage at a time. This module runs in the page, and wraps its IndexedDB and BroadcastChannel.

/** @type {IDBDatabase[]} */
const connections = [];
const { open } = IDBFactory.prototype;
IDBFactory.prototype.open = function (...args) {
  const request = open.apply(this, args);
  request.addEventListener("success", () => connections.push(request.result));
  return request;
};

/** The deliveries that are held back, by the name of their channel. @type {Map<string, (() => void)[]>} */
const held = new Map();
const { set } = Object.getOwnPropertyDescriptor(BroadcastChannel.prototype, "onmessage");
Object.defineProperty(BroadcastChannel.prototype, "onmessage", {
  set(listener) {
    set.call(this, (event) => held.get(this.name)?.push(() => listener(event)) ?? listener(event));
  },
});

/**
 * Closes the connections to a database without an event, and returns them.
 *
 * @param {string} storage
 */
export function dropConnections(storage) {
  const dropped = connections.filter(({ name }) => name === storage);
  for (const connection of dropped) connection.close();
  return dropped;
}

/**
 * Deletes a database.
 *
 * @param {string} storage
 * @param {"close" | "versionchange"} [event] the event that its connections get
 */
export function clearStorage(storage, event) {
  const dropped = dropConnections(storage);
  const request = indexedDB.deleteDatabase(storage);
  if (event) for (const connection of dropped) connection.dispatchEvent(new Event(event));
  return new Promise((onsuccess, onerror) => Object.assign(request, { onsuccess, onerror }));
}

/** @param {string} storage */
export function holdMessages(storage) {
  held.set(`quipu:${storage}`, held.get(`quipu:${storage}`) ?? []);
}

/** @param {string} storage */
export function deliverMessages(storage) {
  const deliveries = held.get(`quipu:${storage}`) ?? [];
  held.delete(`quipu:${storage}`);
  for (const deliver of deliveries) deliver();
}
