// The watched keys of all channels, on streams of server-sent events.
//
// A stream has one token, so the channels whose tokens have the same user and rights share one. Its keys are
// fixed, so each change opens a new stream. That one continues each state at its cursor, and so costs no
// further request.
import { claimsOf } from "./credentials.js";
import { fitting } from "./views.js";

/** @import { Fetch } from "./http.js" */
/** @import { Keys, Receiver, Request } from "./link.js" */
/** @import { Selection } from "./views.js" */

/**
 * A channel's part of a stream.
 *
 * @typedef {object} Reader
 * @property {number} channel
 * @property {string} token
 * @property {Record<Kind, Set<string>>} keys
 * @property {string[]} sources
 * @property {Map<string, Selection>} selections
 * @property {Map<string, string>} cursors
 * @property {Map<string, { client: string, number: number }>} announced its last presence at each path
 * @property {number[]} waiting the requests that get their reply when the stream opens
 * @property {Stream} [stream]
 */

/** @typedef {{ name: string, readers: Set<Reader>, controller?: AbortController, isOpen?: boolean }} Stream */
/** @typedef {typeof KINDS[number]} Kind */

export const KINDS = /** @type {const} */ (["key", "state", "presence"]);

/** The server's limits for a stream, and for a channel of a WebSocket. */
export const MAX_KEYS = 1000;
export const MAX_SOURCES = 100;

/** A stream that ends sooner than this has failed. A later end means that its token has expired. */
const STABLE_AFTER_MS = 500;

export class EventStreams {
  #fetch;
  #clientId;
  #receiver;
  /** @type {Map<number, Reader>} */
  #readers = new Map();

  /**
   * @param {Fetch} fetch
   * @param {string} clientId
   * @param {Receiver} receiver
   */
  constructor(fetch, clientId, receiver) {
    this.#fetch = fetch;
    this.#clientId = clientId;
    this.#receiver = receiver;
  }

  /**
   * @param {number} channel
   * @param {number} id
   * @param {Extract<Request, { verb: "auth" | "watch" | "unwatch" }>} request
   */
  send(channel, id, request) {
    const reader = this.#readers.get(channel) ?? newReader(channel);
    this.#readers.set(channel, reader);
    reader.waiting.push(id);

    if (request.verb === "auth") reader.token = request.token;
    else if (request.verb === "watch") add(reader, request.keys);
    else this.#remove(reader, request.keys);

    const previous = reader.stream;
    this.#assign(reader);
    const { stream } = reader;
    if (previous && previous !== stream) this.#reopen(previous);

    if (!stream) this.#answer(reader, 204, "");
    else if (request.verb !== "auth" || stream !== previous || !stream.controller) this.#reopen(stream);
    else if (stream.isOpen) this.#answer(reader, 204, "");
  }

  /**
   * Notes a channel's presence, so that it can be withdrawn.
   *
   * @param {number} channel
   * @param {string} path
   * @param {Record<string, any>} body
   */
  notePost(channel, path, { client, number }) {
    if (path.startsWith("/v1/presence/")) this.#readers.get(channel)?.announced.set(path, { client, number });
  }

  /** @param {number} channel */
  release(channel) {
    const reader = this.#readers.get(channel);
    if (!reader) return;
    this.#readers.delete(channel);
    this.#remove(reader, { presence: [...reader.keys.presence] });

    reader.stream?.readers.delete(reader);
    if (reader.stream) this.#reopen(reader.stream);
  }

  close() {
    for (const { stream } of this.#readers.values()) stream?.controller?.abort();
    this.#readers.clear();
  }

  /**
   * @param {Reader} reader
   * @param {Keys} keys
   */
  #remove(reader, keys) {
    for (const kind of KINDS) keys[kind]?.forEach((key) => reader.keys[kind].delete(key));
    keys.key?.forEach((key) => reader.selections.delete(key));
    keys.state?.forEach((key) => reader.cursors.delete(key));

    // The server knows only the page that holds the stream, and cannot announce that another tab has left.
    for (const key of keys.presence ?? []) {
      const path = `/v1/presence/${encodeURIComponent(key)}`;
      const last = reader.announced.get(path);
      reader.announced.delete(path);
      if (!last) continue;
      const body = { client: last.client, number: last.number + 1, value: null };
      void this.#fetch({ path, body, token: reader.token }, () => {});

      // The other tabs could miss it while their stream is opened again.
      const event = { ...body, presence: key, user: claimsOf(reader.token)?.sub };
      if (reader.stream) this.#dispatch(reader.stream, event);
    }
  }

  /**
   * Puts a reader on a stream that has its rights and room for its keys.
   *
   * @param {Reader} reader
   */
  #assign(reader) {
    const previous = reader.stream;
    previous?.readers.delete(reader);
    reader.stream = undefined;
    if (KINDS.every((kind) => reader.keys[kind].size === 0)) return;

    const claims = claimsOf(reader.token);
    const name = claims ? JSON.stringify([claims.sub, claims.read, claims.write]) : reader.token;
    const candidates = [previous, ...[...this.#readers.values()].map(({ stream }) => stream)];
    const shared = candidates.find((stream) => stream?.name === name && hasRoom([...stream.readers, reader]));

    reader.stream = shared ?? { name, readers: new Set() };
    reader.stream.readers.add(reader);
  }

  /** @param {Stream} stream */
  #reopen(stream) {
    stream.controller?.abort();
    stream.controller = undefined;
    stream.isOpen = false;
    if (stream.readers.size > 0) void this.#read(stream, (stream.controller = new AbortController()));
  }

  /**
   * @param {Stream} stream
   * @param {AbortController} controller
   */
  async #read(stream, controller) {
    const readers = [...stream.readers];
    const cursors = commonCursors(readers);
    const selections = commonSelections(readers);
    const collections = selections.length > 0 ? Object.fromEntries(selections) : undefined;
    // Proxies limit an address to a few kilobytes, so the keys are in the body.
    const body = { ...union(readers), client: this.#clientId, cursors, collections };
    const token = latestToken(readers);

    let openedAt = Infinity;
    let unfinished = "";
    const response = await this.#fetch({ path: "/v1/events", body, token, controller }, (text) => {
      if (!stream.isOpen) openedAt = Date.now();
      stream.isOpen = true;
      for (const reader of stream.readers) this.#answer(reader, 204, "");

      const lines = text.split("\n");
      lines[0] = unfinished + lines[0];
      unfinished = lines.pop() ?? "";
      for (const line of lines) {
        if (line.startsWith("data:")) this.#dispatch(stream, JSON.parse(line.slice("data:".length)));
      }
    });
    if (!response || stream.controller !== controller) return;
    stream.controller = undefined;
    stream.isOpen = false;

    if (response.status >= 300) {
      this.#refuse(stream, response);
    } else if (Date.now() - openedAt > STABLE_AFTER_MS) {
      for (const { channel } of stream.readers) this.#receiver.deliver(channel, { watch: "expired" });
    } else {
      this.#receiver.fail({ message: "the stream of events has ended" });
    }
  }

  /**
   * Tells the readers of a stream that the server has refused it. Their next request opens it again.
   *
   * @param {Stream} stream
   * @param {{ status: number, body: string }} response
   */
  #refuse(stream, { status, body }) {
    for (const reader of stream.readers) {
      if (status === 401 && reader.waiting.length === 0) {
        this.#receiver.deliver(reader.channel, { watch: "expired" });
      } else if (status !== 401) {
        // Otherwise each `auth` would ask for the stream, and fail with it.
        for (const kind of KINDS) reader.keys[kind].clear();
        this.#assign(reader);
        this.#receiver.deliver(reader.channel, { watch: "ended" });
      }
      this.#answer(reader, status, body);
    }
  }

  /**
   * @param {Reader} reader
   * @param {number} status
   * @param {string} body
   */
  #answer({ channel, waiting }, status, body) {
    for (const id of waiting.splice(0)) this.#receiver.deliver(channel, { id, status, body });
  }

  /**
   * @param {Stream} stream
   * @param {Record<string, any>} event
   */
  #dispatch(stream, event) {
    for (const { channel, keys, cursors } of stream.readers) {
      if (!event.outage && !KINDS.some((kind) => keys[kind].has(event[kind]))) continue;
      if (event.state !== undefined) cursors.set(event.state, event.error ? "" : (event.cursor ?? ""));
      this.#receiver.deliver(channel, { event });
    }
  }
}

/**
 * @param {number} channel
 * @returns {Reader}
 */
function newReader(channel) {
  const keys = { key: new Set(), state: new Set(), presence: new Set() };
  return { channel, token: "", keys, sources: [], selections: new Map(), cursors: new Map(), announced: new Map(), waiting: [] };
}

/**
 * @param {Reader} reader
 * @param {Keys} keys
 */
function add(reader, keys) {
  for (const kind of KINDS) keys[kind]?.forEach((key) => reader.keys[kind].add(key));
  keys.state?.forEach((key) => reader.cursors.delete(key));
  reader.sources = keys.source ?? reader.sources;

  keys.key?.forEach((key) => reader.selections.delete(key));
  for (const [key, selection] of Object.entries(keys.collections ?? {})) reader.selections.set(key, selection);
}

/** @param {Reader[]} readers */
function union(readers) {
  /** @param {(reader: Reader) => Iterable<string>} pick */
  const all = (pick) => [...new Set(readers.flatMap((reader) => [...pick(reader)]))];
  return {
    key: all(({ keys }) => keys.key),
    state: all(({ keys }) => keys.state),
    presence: all(({ keys }) => keys.presence),
    source: all(({ sources }) => sources),
  };
}

/** @param {Reader[]} readers */
function hasRoom(readers) {
  const { key, state, presence, source } = union(readers);
  const haveMembersRoom = commonSelections(readers).every(([, { members }]) => fitting(members).length === members.length);
  return haveMembersRoom && key.length + state.length + presence.length <= MAX_KEYS && source.length <= MAX_SOURCES;
}

/**
 * Returns the union of the selections of each key. A key is left out if one of its readers expects whole values.
 *
 * @param {Reader[]} readers
 * @returns {[string, Selection][]}
 */
function commonSelections(readers) {
  return union(readers).key.flatMap((key) => {
    const all = readers.filter(({ keys }) => keys.key.has(key)).map(({ selections }) => selections.get(key));
    if (!all.every((selection) => selection !== undefined)) return [];

    const members = [...new Set(all.flatMap((selection) => selection.members))];
    return [[key, { entries: all.some(({ entries }) => entries), members }]];
  });
}

/**
 * Returns the cursors of the states at which all their readers are at the same place.
 *
 * @param {Reader[]} readers
 */
function commonCursors(readers) {
  /** @type {Map<string, string>} */
  const common = new Map();
  for (const { keys, cursors } of readers) {
    for (const key of keys.state) {
      const cursor = cursors.get(key) ?? "";
      common.set(key, (common.get(key) ?? cursor) === cursor ? cursor : "");
    }
  }
  return Object.fromEntries([...common].filter(([, cursor]) => cursor));
}

/**
 * Returns the token that lasts longest.
 *
 * @param {Reader[]} readers
 */
function latestToken(readers) {
  /** @param {string} token */
  const expiry = (token) => Number(claimsOf(token)?.exp ?? 0);
  return readers.map(({ token }) => token).reduce((one, other) => (expiry(other) > expiry(one) ? other : one));
}
