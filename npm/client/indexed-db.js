// The storage of browsers: one object store, whose keys are pairs of a group and an ID.

/** @import { Records, Storage } from "./device.js" */

const STORE = "records";

/** @implements {Storage} */
export class IndexedDbStorage {
  #name;
  /** @type {Promise<IDBDatabase> | undefined} */
  #database;
  onLoss = () => {};

  /** @param {string} name */
  constructor(name) {
    this.#name = name;
  }

  /** @type {Storage["write"]} */
  write(group, changes) {
    return this.#transact((store) => commit(store, group, changes));
  }

  /** @type {Storage["update"]} */
  update(group, change) {
    return this.#transact((store) => {
      // An array sorts after every string.
      const range = IDBKeyRange.bound([group], [group, []]);
      const [keys, values] = [store.getAllKeys(range), store.getAll(range)];
      values.onsuccess = () => {
        const ids = /** @type {string[][]} */ (keys.result).map(([, id]) => id);
        commit(store, group, change(new Map(ids.map((id, index) => [id, values.result[index]]))));
      };
    });
  }

  async close() {
    // Transactions finish in order. A failure was already reported to the earlier ones.
    await this.#transact(() => {}).catch(() => {});
    await this.#database?.then((database) => database.close());
  }

  /** @param {(store: IDBObjectStore) => void} work */
  async #transact(work) {
    const database = await (this.#database ??= this.#open());
    const transaction = database.transaction(STORE, "readwrite");
    await new Promise((resolve, reject) => {
      transaction.oncomplete = resolve;
      transaction.onabort = () => reject(transaction.error);
      work(transaction.objectStore(STORE));
    });
  }

  /** @returns {Promise<IDBDatabase>} */
  #open() {
    const opening = new Promise((resolve, reject) => {
      const request = indexedDB.open(this.#name, 1);
      request.onupgradeneeded = () => request.result.createObjectStore(STORE);
      request.onerror = () => reject(request.error);
      request.onsuccess = () => {
        const database = request.result;
        // The user has cleared the site's data, or another tab deletes the database.
        database.onclose = database.onversionchange = () => {
          database.close();
          this.#database = undefined;
          this.onLoss();
        };
        resolve(database);
      };
    });
    opening.catch(() => (this.#database = undefined));
    return opening;
  }
}

/**
 * @param {IDBObjectStore} store
 * @param {string} group
 * @param {Records} changes
 */
function commit(store, group, changes) {
  for (const [id, record] of changes) {
    if (record === undefined) store.delete([group, id]);
    else store.put(record, [group, id]);
  }
  // An automatic commit needs another turn of the event loop, which a closing page does not get.
  store.transaction.commit?.();
}
