// Commands that wait for the server, and take effect exactly once.
//
// Each page load is a *source* with a random name, and numbers its commands. The server keeps the *position*
// of each source, the number of its last command, and skips what it has already applied. So any tab can send
// any command, to any site, any number of times.
//
// A confirmed command stays for a while, because the value that a key shows may not contain it yet: the event
// may be on its way, or the next site may lag.
//
// A command that the server refuses is dropped, unless its key is only full. Such a command is *held*: it moves to another
// source, because the server never runs a refused number again, and is tried again at each `retry`.
import { jsonBytes, randomId } from "./bytes.js";
import { QuipuError, fromReply } from "./errors.js";
import { Refusals } from "./refusals.js";
import { Task } from "./task.js";
import { TAKEOVER_DELAY_MS } from "./timeouts.js";

/** @import { Context } from "./client.js" */

/**
 * @typedef {object} Entry
 * @property {string} source
 * @property {number} number
 * @property {string[]} command its second word is the key
 * @property {number} time the creation time, which orders the commands of all sources
 * @property {number | null} [sentAt] the first time at which it may have reached a site; null if it never has, and by default `time`
 * @property {number} [confirmedAt]
 * @property {string} [refusal] the server's reply to a held command
 */

/**
 * A change of the outbox, as it is sent to other tabs.
 *
 * @typedef {{ put?: Entry[], dropped?: Entry[] }} Change
 */

const GROUP = "outbox";

/** The server forgets a source after 30 days. An increment that was sent before that could count twice. */
const MAX_AGE_MS = 29 * 24 * 3600_000;

const MAX_BATCH_COMMANDS = 100;
const MAX_BATCH_BYTES = 256 * 1024;

/** The time for which a site may lag without a confirmed command disappearing from the value. */
const KEEP_CONFIRMED_MS = 10 * 60_000;
const MAX_CONFIRMED = 1000;

/** @param {Entry} entry */
const idOf = ({ source, number }) => `${source}-${number}`;

/** @param {Entry} entry */
const isIncrement = ({ command }) => command[0].endsWith("INCRBY");

export class Outbox {
  source = randomId();
  refusals;
  #context;
  #maxBytes;
  #onChange;
  #lastNumber = 0;
  #lastTime = 0;
  /** @type {Map<string, Entry>} */
  #entries = new Map();
  #unconfirmedBytes = 0;
  /** The held commands by their IDs. A due one is being tried again. @type {Map<string, { error: QuipuError, isDue: boolean }>} */
  #held = new Map();
  /** @type {Entry[]} */
  #unstored = [];
  /** @type {Promise<unknown> | undefined} */
  #storing;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #takeover;
  #sender;

  /**
   * @param {Context} context
   * @param {number} maxBytes
   * @param {(key: string) => void} onChange
   */
  constructor(context, maxBytes, onChange) {
    this.#context = context;
    this.#maxBytes = maxBytes;
    this.#onChange = onChange;
    this.refusals = new Refusals(onChange);
    this.#sender = new Task(() => this.#sendBatch(), context.connection.escalate, () => new Set(this.keys).forEach(onChange));
    if (!context.connection.site) this.#sender.stop();
  }

  /** True if no command waits. */
  get saved() {
    return this.#unconfirmedBytes === 0;
  }

  /** The keys of the commands that wait. */
  get keys() {
    return this.#select((entry) => !entry.confirmedAt).map((entry) => entry.command[1]);
  }

  /** The refusal of a held command that is not being tried again. */
  get obstacle() {
    return [...this.#held.values()].find(({ isDue }) => !isDue)?.error;
  }

  /** The server's reason for holding back a command of any key. */
  get error() {
    const [held] = this.#held.values();
    return held?.error ?? (this.saved ? undefined : this.#sender.error);
  }

  /**
   * Returns the server's reason for dropping or holding back a command of a key.
   *
   * @param {string} key
   */
  errorOf(key) {
    const refusal = this.refusals.of(key) ?? [...this.#held.values()].find(({ error }) => error.key === key)?.error;
    if (refusal || !this.#sender.error) return refusal;
    return this.entriesOf(key).some((entry) => !entry.confirmedAt) ? this.#sender.error : undefined;
  }

  /** Reads what earlier pages have left, and starts sending it. */
  async load() {
    /** @param {Change} change */
    const hear = (change) => {
      this.#apply(change);
      this.#context.events.checkSources();
      // The other tab may close before it has sent its commands.
      clearTimeout(this.#takeover);
      if (!this.saved) this.#takeover = setTimeout(() => this.#sender.schedule(), TAKEOVER_DELAY_MS);
    };
    /** @param {Map<string, Entry>} records */
    const restore = (records) => {
      this.#apply({ put: [...records.values()] });
      this.retry();
    };
    await this.#context.device.open(GROUP, restore, hear, () => this.#entries);
  }

  /**
   * Queues a command. Throws if the outbox is full.
   *
   * @param {string[]} command
   */
  push(command) {
    this.#lastTime = Math.max(Date.now(), this.#lastTime + 0.001);
    const time = this.#lastTime;
    // Online, the command leaves at once, and this saves a second write.
    const sentAt = this.#context.events.online ? time : null;
    const entry = { source: this.source, number: this.#lastNumber + 1, command, time, sentAt };
    if (this.#unconfirmedBytes + jsonBytes(command) > this.#maxBytes) {
      const message = `the outbox is limited to ${this.#maxBytes} bytes; wait until changes are saved`;
      throw new QuipuError("OUTBOXFULL", message, { key: command[1], command });
    }
    this.#lastNumber++;
    this.refusals.forget(command[1]);
    this.#apply({ put: [entry] });
    // Commands of one turn of the event loop share a transaction.
    if (this.#unstored.push(entry) === 1) queueMicrotask(() => this.#store());
    this.#sender.schedule();
  }

  /**
   * Returns the commands of a key, oldest first.
   *
   * @param {string} key
   */
  entriesOf(key) {
    return this.#select((entry) => entry.command[1] === key);
  }

  /**
   * Drops the confirmed commands of a key that are no longer needed, now that it has a new value.
   *
   * @param {string} key
   * @param {(entry: Entry) => boolean} isLost true for a command that the server had, and has deleted
   */
  prune(key, isLost) {
    const limit = Date.now() - KEEP_CONFIRMED_MS;
    const dropped = this.entriesOf(key).filter(
      (entry) => entry.confirmedAt && (entry.confirmedAt < limit || isLost(entry)),
    );
    if (dropped.length > 0) void this.#commit({ dropped }, false);
  }

  /**
   * Sends the confirmed commands of a source again that lie beyond a site's position. If the site only lags,
   * the home skips them. If the server was restored from a backup, they take effect again.
   *
   * @param {string} source
   * @param {number} position
   */
  resend(source, position) {
    const limit = Date.now() - KEEP_CONFIRMED_MS;
    const missing = this.#select(
      (entry) => entry.source === source && entry.number > position && (entry.confirmedAt ?? 0) >= limit,
    );

    for (const entry of missing) this.#entries.delete(idOf(entry));
    void this.#commit({ put: missing.map((entry) => ({ ...entry, confirmedAt: undefined })) }, false);
    this.#sender.wake();
  }

  /** Sends waiting commands without a backoff, including the held ones. */
  retry() {
    for (const held of this.#held.values()) held.isDue = true;
    this.#sender.wake();
  }

  /**
   * Drops the held commands of a key, and forgets its refusal.
   *
   * @param {string} key
   */
  async discard(key) {
    this.refusals.forget(key);
    const dropped = this.entriesOf(key).filter((entry) => entry.refusal);
    if (dropped.length > 0) await this.#commit({ dropped }, true);
  }

  close() {
    this.#sender.stop();
    clearTimeout(this.#takeover);
    this.#store();
  }

  #store() {
    const put = this.#unstored.splice(0);
    if (put.length > 0) this.#storing = this.#commit({ put }, true);
  }

  /** @param {(entry: Entry) => unknown} isWanted */
  #select(isWanted) {
    return [...this.#entries.values()].filter(isWanted).sort((one, other) => one.time - other.time);
  }

  /**
   * Applies a change in memory and in the storage.
   *
   * @param {Change} change
   * @param {boolean} isForAllTabs
   */
  #commit(change, isForAllTabs) {
    this.#apply(change);
    const records = new Map();
    for (const entry of change.put ?? []) records.set(idOf(entry), entry);
    for (const entry of change.dropped ?? []) records.set(idOf(entry), undefined);
    return this.#context.device.write(GROUP, records, isForAllTabs && change);
  }

  /** @param {Change} change */
  #apply({ put = [], dropped = [] }) {
    /** @param {Entry | undefined} entry */
    const waitingBytes = (entry) => (entry && !entry.confirmedAt ? jsonBytes(entry.command) : 0);
    for (const entry of put) {
      const known = this.#entries.get(idOf(entry));
      if (known === entry || known?.confirmedAt) continue;
      this.#entries.set(idOf(entry), entry);
      this.#unconfirmedBytes += waitingBytes(entry) - waitingBytes(known);
      this.#lastTime = Math.max(this.#lastTime, entry.time);
      if (!entry.refusal) this.#held.delete(idOf(entry));
      else if (!known) this.#held.set(idOf(entry), { error: fromReply(entry.refusal, entry.command[1]), isDue: false });
    }
    for (const id of dropped.map(idOf)) {
      this.#unconfirmedBytes -= waitingBytes(this.#entries.get(id));
      this.#entries.delete(id);
      this.#held.delete(id);
    }
    new Set([...put, ...dropped].map((entry) => entry.command[1])).forEach((key) => this.#onChange(key));
  }

  async #sendBatch() {
    // Other tabs must hear of a command before the server's event contains it.
    this.#store();
    await this.#storing;
    this.#dropObsolete();
    if (this.#nextBatch().length === 0) return false;

    const { connection } = this.#context;
    // Commands stay unsent while no site responds.
    await connection.request();
    const batch = this.#nextBatch();
    if (batch.length === 0) return false;

    const unsent = batch.filter(({ sentAt }) => sentAt === null);
    if (unsent.length > 0) await this.#commit({ put: unsent.map((entry) => ({ ...entry, sentAt: Date.now() })) }, true);

    const [{ source, number }] = batch;
    const body = { first: number, commands: batch.map((entry) => entry.command) };
    /** @type {{ results: { error?: string }[] }} */
    const { results } = await connection.post(`/v1/sources/${source}`, body).catch((error) => {
      connection.reportRefusal(error);
      throw error;
    });
    this.#settle(batch, batch.map((_, index) => results[index].error));
    return true;
  }

  #nextBatch() {
    return firstBatch(this.#select((entry) => !entry.confirmedAt && (this.#held.get(idOf(entry))?.isDue ?? true)));
  }

  /**
   * Confirms, holds or drops each command of a batch.
   *
   * @param {Entry[]} batch
   * @param {(string | undefined)[]} errors
   */
  #settle(batch, errors) {
    /** @type {{ put: Entry[], dropped: Entry[] }} */
    const { put, dropped } = { put: [], dropped: [] };
    for (const [index, { refusal, ...entry }] of batch.entries()) {
      const [error, { command }] = [errors[index], entry];
      if (!error) {
        put.push({ ...entry, sentAt: Date.now(), confirmedAt: Date.now() });
        continue;
      }

      dropped.push(entry);
      if (error.startsWith("TOOLARGE")) {
        put.push({ ...entry, source: nextSource(entry.source), sentAt: null, refusal: error });
        if (!refusal) this.#context.report(fromReply(error, command[1]));
      } else {
        this.#reportDrop(fromReply(error, command[1], command));
      }
    }
    void this.#commit({ put, dropped }, true);
    if (dropped.length > 0) this.#context.events.checkSources();
  }

  /** @param {QuipuError} error */
  #reportDrop(error) {
    this.refusals.add(error);
    this.#context.report(error);
  }

  /** Drops increments that could count twice, held commands that a later one overwrites, and confirmed ones beyond the limits. */
  #dropObsolete() {
    const limit = Date.now() - MAX_AGE_MS;
    const dropped = this.#select((entry) => {
      const { time, sentAt = time, confirmedAt } = entry;
      return confirmedAt ? confirmedAt < limit : isIncrement(entry) && sentAt !== null && sentAt < limit;
    });
    for (const { command } of dropped.filter((entry) => !entry.confirmedAt)) {
      const message = `${command[0]} was sent over 29 days ago without a reply, and is not repeated because it may have counted`;
      this.#reportDrop(new QuipuError("TOOOLD", message, { key: command[1], command }));
    }
    if (this.#held.size > 0) dropped.push(...overwritten(this.#select(() => true)).filter((entry) => entry.refusal));

    let bytes = 0;
    for (const [newer, entry] of this.#select((entry) => entry.confirmedAt)
      .reverse()
      .entries()) {
      bytes += entry.command.join().length;
      if (newer >= MAX_CONFIRMED || bytes > this.#maxBytes) dropped.push(entry);
    }
    if (dropped.length > 0) void this.#commit({ dropped }, true);
  }
}

/**
 * Returns the source for the next try of a held command. All tabs choose the same one, so the command still runs once.
 *
 * @param {string} source
 */
function nextSource(source) {
  const [name, tries = 0] = source.split("_");
  return `${name}_${Number(tries) + 1}`;
}

/**
 * Returns the commands whose member or field a later one sets or removes.
 *
 * @param {Entry[]} entries oldest first
 */
function overwritten(entries) {
  const written = new Set();
  return [...entries].reverse().filter((entry) => {
    const member = JSON.stringify(entry.command.slice(1, 3));
    const isOverwritten = written.has(member);
    if (!isIncrement(entry)) written.add(member);
    return isOverwritten;
  });
}

/**
 * Returns the leading entries that fit into one request: consecutive commands of one source.
 *
 * @param {Entry[]} entries
 */
function firstBatch(entries) {
  let bytes = 0;
  const end = entries.findIndex(({ source, number, command }, index) => {
    bytes += jsonBytes(command);
    const fits = index < MAX_BATCH_COMMANDS && bytes <= MAX_BATCH_BYTES;
    return index > 0 && !(fits && source === entries[0].source && number === entries[0].number + index);
  });
  return end < 0 ? entries : entries.slice(0, end);
}
