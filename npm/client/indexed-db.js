// The storage of browsers: one object store, whose keys are pairs of a group and an ID.

/** @import { Records, Storage } from "./device.js" */

/** @typedef {{ kind: Kind, works: ((store: IDBObjectStore) => void)[], done: Promise<void> }} Batch */
/** @typedef {"read" | "write" | "update"} Kind */

const STORE = "records";

/** @implements {Storage} */
export class IndexedDbStorage {
  #name;
  /** @type {Promise<IDBDatabase> | undefined} */
  #database;
  /** The operations of one kind that share the next transaction. @type {Batch | undefined} */
  #batch;
  /** @type {Storage["onLoss"]} */
  onLoss = () => {};

  /** @param {string} name */
  constructor(name) {
    this.#name = name;
  }

  /** @type {Storage["read"]} */
  async read(group) {
    let records = new Map();
    await this.#transact("read", (store) => readGroup(store, group, (all) => (records = all)));
    return { records };
  }

  /** @type {Storage["find"]} */
  async find(prefix) {
    let keys = /** @type {string[][]} */ ([]);
    await this.#transact("read", (store) => {
      const request = store.getAllKeys();
      request.onsuccess = () => (keys = /** @type {string[][]} */ (request.result));
    });
    return keys.filter(([, id]) => id.startsWith(prefix)).map(([group, id]) => ({ group, id, isNamed: true }));
  }

  /** @type {Storage["write"]} */
  write(group, changes) {
    return this.#transact("write", (store) => apply(store, group, changes));
  }

  /** @type {Storage["update"]} */
  update(group, change) {
    return this.#transact("update", (store) => {
      readGroup(store, group, (records) => {
        apply(store, group, change(records));
        store.transaction.commit?.();
      });
    });
  }

  /** @type {Storage["clear"]} */
  clear(kept) {
    return this.#transact("write", (store) => {
      store.delete(IDBKeyRange.upperBound([kept]));
      store.delete(IDBKeyRange.lowerBound([kept, []]));
    });
  }

  async close() {
    // Transactions finish in order. A failure was already reported to the earlier ones.
    if (this.#database) await this.#transact("write", () => {}).catch(() => {});
    await this.#database?.then((database) => database.close());
  }

  /**
   * Runs an operation. A transaction takes milliseconds, so the reads or the writes of one moment share one.
   *
   * @param {Kind} kind
   * @param {(store: IDBObjectStore) => void} work
   */
  #transact(kind, work) {
    if (kind !== "update" && this.#batch?.kind === kind) {
      this.#batch.works.push(work);
    } else {
      const works = [work];
      this.#batch = { kind, works, done: this.#run(kind, works) };
    }
    return this.#batch.done;
  }

  /**
   * @param {Kind} kind
   * @param {Batch["works"]} works
   */
  async #run(kind, works) {
    let database;
    try {
      database = await (this.#database ??= this.#open());
    } finally {
      if (this.#batch?.works === works) this.#batch = undefined;
    }

    const transaction = database.transaction(STORE, kind === "read" ? "readonly" : "readwrite");
    await new Promise((resolve, reject) => {
      transaction.oncomplete = resolve;
      transaction.onabort = () => reject(transaction.error);
      for (const work of works) work(transaction.objectStore(STORE));
      // An automatic commit needs another turn of the event loop, which a closing page does not get.
      if (kind === "write") transaction.commit?.();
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
        database.onclose = database.onversionchange = (/** @type {Event} */ { type }) => {
          database.close();
          this.#database = undefined;
          this.onLoss(type === "versionchange");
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
