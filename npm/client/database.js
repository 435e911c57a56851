// A connection to an IndexedDB database, which is opened again when it is lost.
//
// A browser can close a connection without an event. The transactions that fail because of that are repeated on a new
// connection, in their order and before any later one.

/** @typedef {"read" | "write" | "update"} Kind */
/** @typedef {(store: IDBObjectStore) => void} Work */

/**
 * Operations that share a transaction.
 *
 * @typedef {object} Batch
 * @property {number} number
 * @property {Kind} kind
 * @property {{ work: Work, resolve: () => void, reject: (error: unknown) => void }[]} operations
 * @property {number} failures
 */

const STORE = "records";
const MAX_ATTEMPTS = 3;
const TIMEOUT_MS = 30_000;

/** The errors that a new connection may cure. A full disk is not among them. */
const CONNECTION_ERRORS = ["InvalidStateError", "UnknownError", "AbortError", "TimeoutError"];

export class Database {
  #name;
  #listener;
  /** @type {IDBDatabase | undefined} */
  #connection;
  /** True from the failure of a connection until the next one has opened. */
  #isBroken = false;
  /** True if the database has been open, and no loss of its records was reported since. */
  #shouldExist = false;
  /** @type {Batch[]} */
  #waiting = [];
  /** @type {Set<Promise<void>>} */
  #running = new Set();
  #lastNumber = 0;
  #isStarting = false;

  /**
   * @param {string} name
   * @param {{ onLoss: (isDeliberate: boolean) => void, onReopen: () => void }} listener
   */
  constructor(name, listener) {
    this.#name = name;
    this.#listener = listener;
  }

  /**
   * Runs an operation, perhaps more than once. A transaction takes milliseconds, so the reads or the writes of one
   * moment share one.
   *
   * @param {Kind} kind
   * @param {Work} work
   * @returns {Promise<void>}
   */
  transact(kind, work) {
    return new Promise((resolve, reject) => {
      const operation = { work, resolve, reject };
      const last = this.#waiting.at(-1);
      if (kind !== "update" && last?.kind === kind && last.failures === 0) last.operations.push(operation);
      else this.#waiting.push({ number: ++this.#lastNumber, kind, operations: [operation], failures: 0 });
      void this.#startWaiting();
    });
  }

  async close() {
    // Transactions finish in order. A failure was already reported to the earlier ones.
    if (this.#waiting.length + this.#running.size > 0) await this.transact("write", () => {}).catch(() => {});
    this.#connection?.close();
  }

  /** Starts transactions without waiting for earlier ones, because the page may be about to close. */
  async #startWaiting() {
    if (this.#isStarting) return;
    this.#isStarting = true;

    try {
      let connection;
      do connection = await this.#connect();
      while (this.#isBroken);

      for (const batch of this.#waiting.splice(0).sort((one, other) => one.number - other.number)) {
        const running = this.#run(connection, batch).finally(() => this.#running.delete(running));
        this.#running.add(running);
      }
    } catch (error) {
      for (const { reject } of this.#waiting.splice(0).flatMap((batch) => batch.operations)) reject(error);
    }
    this.#isStarting = false;
  }

  /**
   * @param {IDBDatabase} connection
   * @param {Batch} batch
   */
  async #run(connection, batch) {
    try {
      await runTransaction(connection, batch);
      for (const { resolve } of batch.operations) resolve();
    } catch (error) {
      const isLost = error instanceof DOMException && CONNECTION_ERRORS.includes(error.name);
      this.#isBroken ||= isLost;
      if (!isLost || ++batch.failures === MAX_ATTEMPTS) return batch.operations.forEach(({ reject }) => reject(error));

      this.#waiting.push(batch);
      void this.#startWaiting();
    }
  }

  async #connect() {
    if (this.#connection && !this.#isBroken) return this.#connection;

    await Promise.all(this.#running);
    this.#connection?.close();
    this.#connection = undefined;
    const { connection, isNew } = await open(this.#name);
    this.#connection = connection;
    this.#isBroken = false;

    // The user has cleared the site's data, or another tab deletes the database.
    connection.onclose = connection.onversionchange = (/** @type {Event} */ { type }) => {
      connection.close();
      if (this.#connection !== connection) return;
      this.#isBroken = true;
      this.#shouldExist = false;
      this.#listener.onLoss(type === "versionchange");
    };

    if (this.#shouldExist && isNew) this.#listener.onLoss(false);
    else if (this.#shouldExist) this.#listener.onReopen();
    this.#shouldExist = true;
    return connection;
  }
}

/** Returns the names of this origin's databases. */
export async function listDatabases() {
  const databases = await withTimeout(indexedDB.databases(), () => {});
  return databases.map(({ name = "" }) => name);
}

/**
 * @param {string} name
 * @returns {Promise<{ connection: IDBDatabase, isNew: boolean }>}
 */
function open(name) {
  const request = indexedDB.open(name, 1);
  let isNew = false;
  request.onupgradeneeded = () => {
    isNew = true;
    request.result.createObjectStore(STORE);
  };

  const opening = new Promise((resolve, reject) => {
    request.onerror = () => reject(request.error);
    request.onsuccess = () => resolve({ connection: request.result, isNew });
  });
  return withTimeout(opening, () => (request.onsuccess = () => request.result.close()));
}

/**
 * @param {IDBDatabase} connection
 * @param {Batch} batch
 */
async function runTransaction(connection, { kind, operations }) {
  const transaction = connection.transaction(STORE, kind === "read" ? "readonly" : "readwrite");
  const finishing = new Promise((resolve, reject) => {
    transaction.oncomplete = resolve;
    transaction.onabort = () => reject(transaction.error ?? new DOMException("the transaction was aborted", "AbortError"));
    for (const { work } of operations) work(transaction.objectStore(STORE));
    // An automatic commit needs another turn of the event loop, which a closing page does not get.
    if (kind === "write") transaction.commit?.();
  });
  await withTimeout(finishing, () => transaction.abort());
}

/**
 * @template T
 * @param {Promise<T>} promise
 * @param {() => void} cancel called at the timeout
 * @returns {Promise<T>}
 */
async function withTimeout(promise, cancel) {
  let timer;
  const timeout = new Promise((resolve) => (timer = setTimeout(resolve, TIMEOUT_MS))).then(() => {
    cancel();
    throw new DOMException("IndexedDB does not respond", "TimeoutError");
  });

  try {
    return await Promise.race([promise, timeout]);
  } finally {
    clearTimeout(timer);
  }
}
