// The storage of browsers: one object store, whose keys are pairs of a group and an ID.
import { Database } from "./database.js";

/** @import { Records, Storage } from "./device.js" */

/** @implements {Storage} */
export class IndexedDbStorage {
  #database;
  /** @type {Storage["onLoss"]} */
  onLoss = () => {};
  onReopen = () => {};

  /** @param {string} name */
  constructor(name) {
    this.#database = new Database(name, this);
  }

  /** @type {Storage["read"]} */
  async read(group) {
    let records = new Map();
    await this.#database.transact("read", (store) => readGroup(store, group, (all) => (records = all)));
    return { records };
  }

  /** @type {Storage["find"]} */
  async find(prefix) {
    let keys = /** @type {string[][]} */ ([]);
    await this.#database.transact("read", (store) => {
      const request = store.getAllKeys();
      request.onsuccess = () => (keys = /** @type {string[][]} */ (request.result));
    });
    return keys.filter(([, id]) => id.startsWith(prefix)).map(([group, id]) => ({ group, id, isNamed: true }));
  }

  /** @type {Storage["write"]} */
  write(group, changes) {
    return this.#database.transact("write", (store) => apply(store, group, changes));
  }

  /** @type {Storage["update"]} */
  update(group, change) {
    return this.#database.transact("update", (store) => {
      readGroup(store, group, (records) => {
        apply(store, group, change(records));
        store.transaction.commit?.();
      });
    });
  }

  /** @type {Storage["clear"]} */
  clear(kept) {
    return this.#database.transact("write", (store) => {
      store.delete(IDBKeyRange.upperBound([kept]));
      store.delete(IDBKeyRange.lowerBound([kept, []]));
    });
  }

  close() {
    return this.#database.close();
  }
}

/**
 * @param {IDBObjectStore} store
 * @param {string} group
 * @param {(records: Records) => void} receive
 */
function readGroup(store, group, receive) {
  // An array sorts after every string.
  const range = IDBKeyRange.bound([group], [group, []]);
  const [keys, values] = [store.getAllKeys(range), store.getAll(range)];
  values.onsuccess = () => {
    const ids = /** @type {string[][]} */ (keys.result).map(([, id]) => id);
    receive(new Map(ids.map((id, index) => [id, values.result[index]])));
  };
}

/**
 * @param {IDBObjectStore} store
 * @param {string} group
 * @param {Records} changes
 */
function apply(store, group, changes) {
  for (const [id, record] of changes) {
    if (record === undefined) store.delete([group, id]);
    else store.put(record, [group, id]);
  }
}
