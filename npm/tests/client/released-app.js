// @ts-check
// The application that `released.test.js` runs, in Node and in Chromium. `write` fills the storage, and
// `read` opens it again.
import * as quipu from "quipu-crdt";
import { connect } from "quipu-crdt/client";

/**
 * @typedef {{ url: string, token: string }} Target the site that receives the requests
 * @typedef {{ path: string, body: string }} Post
 * @typedef {Record<string, { value: unknown, saved: boolean, removed?: boolean }>} View the keys of a client
 * @typedef {object} Recording
 * @property {number} time the time of the views, in milliseconds since 1970
 * @property {Post[]} posts the changes that have reached the site
 * @property {View} site the keys at the site
 * @property {View} device the keys in the storage
 * @property {View} local the keys in the storage of a client without a site
 */

/**
 * The address that the clients get. It is fixed because the default name of the storage derives from it.
 * `Network` replaces it in each request.
 */
const ADDRESS = "http://site.test";

/** @type {(add: string, remove: string) => (set: any) => void} */
const replace = (add, remove) => (set) => (set.add(add), set.delete(remove));
/** @type {(set: any) => void} */
const addTwo = (set) => (set.add("milk"), set.add("ö🧶"));
/** @type {(counter: any) => void} */
const count = (counter) => counter.add(3);

/**
 * The types of states: the schema, an edit that is saved, and an edit that is made offline.
 *
 * Recorded keys end in these names, so never rename or remove one.
 *
 * @type {Record<string, [any, (state: any) => void, (state: any) => void]>}
 */
const STATES = {
  AmountCounter: [
    () => new quipu.AmountCounter("shop", "EUR", 2),
    (sum) => sum.add(1234n),
    (sum) => sum.add(-200n),
  ],
  BoundedCounter: [
    quipu.BoundedCounter,
    (stock) => stock.increment(10),
    (stock) => (stock.increment(5), stock.decrement(2)),
  ],
  Cart: [quipu.Cart, (cart) => (addTwo(cart), cart.setNote("ö🧶", "green")), replace("tea", "milk")],
  CounterMap: [quipu.CounterMap, (map) => map.add("milk", 2), (map) => map.add("milk", 3)],
  DayCounter: [quipu.DayCounter, count, count],
  Document: [
    quipu.Document,
    (document) => (document.set(["list"], [1, { a: null }]), document.setCounter(["visits"])),
    (document) => (document.insert(["list", 1], "tea"), document.increment(["visits"], 2)),
  ],
  DwFlag: [quipu.DwFlag, (flag) => flag.enable(), (flag) => flag.disable()],
  EwFlag: [quipu.EwFlag, (flag) => flag.enable(), (flag) => flag.disable()],
  GCounter: [quipu.GCounter, (counter) => counter.increment(2), (counter) => counter.increment(300)],
  GSet: [quipu.GSet, addTwo, (set) => set.add("tea")],
  HourCounter: [quipu.HourCounter, count, count],
  HyperLogLog: [quipu.HyperLogLog, addTwo, (sketch) => sketch.add("tea")],
  LwwRegister: [quipu.LwwRegister, (register) => register.set("draft"), (register) => register.set("final")],
  MinuteCounter: [quipu.MinuteCounter, count, count],
  MvRegister: [quipu.MvRegister, (register) => register.set("draft"), (register) => register.set("final")],
  OrSet: [quipu.OrSet, addTwo, replace("tea", "milk")],
  Parts: [
    { title: quipu.Text, likes: quipu.PnCounter },
    (note) => (note.title.insert(0, "Trip"), note.likes.add(1)),
    (note) => (note.title.insert(4, " to Oslo"), note.likes.add(1)),
  ],
  PnCounter: [quipu.PnCounter, count, (counter) => counter.add(-7)],
  PnCounterMap: [
    quipu.PnCounterMap,
    (map) => map.add("milk", 2),
    (map) => (map.delete("milk"), map.add("tea", 3)),
  ],
  RegisterMap: [quipu.RegisterMap, (map) => map.set("city", "Paris"), (map) => map.set("city", "Oslo")],
  ResettableCounter: [quipu.ResettableCounter, count, (counter) => (counter.reset(), counter.add(1))],
  RwSet: [quipu.RwSet, addTwo, replace("tea", "milk")],
  SetMap: [
    quipu.SetMap,
    (map) => map.add("fruit", "apple"),
    (map) => (map.add("tools", "saw"), map.delete("fruit")),
  ],
  Text: [
    quipu.Text,
    (text) => text.insert(0, "Hello 🧶"),
    (text) => (text.delete(1, 5), text.insert(1, "é")),
  ],
  VersionVector: [quipu.VersionVector, (versions) => versions.next(), (versions) => versions.next()],
};

/** The names of the classes that `write` uses. */
export const classes = Object.keys(STATES);

/** The keys that the site and the device both have. The part after the colon is the type. */
const SHARED_KEYS = ["saved", "edited"].flatMap((prefix) =>
  ["counter", "set", "hash", ...classes].map((type) => `${prefix}:${type}`),
);
const REMOVED_KEY = "removed:Text";
const NEW_KEYS = ["new:counter", "new:Cart"];
const LOCAL_KEY = "local:Text";

/** A WebSocket that never opens, so that a client sends everything through `fetch`. */
class RefusedSocket {
  onerror = () => {};

  constructor() {
    queueMicrotask(() => this.onerror());
  }

  close() {}
}

/** Replaces `fetch` and `WebSocket` until `close`, and creates clients that use them. */
class Network {
  /** @type {"online" | "offline" | "losing replies"} */
  mode = "online";
  /** @type {Post[]} */
  posts = [];
  /** @type {string[]} */
  errors = [];
  #fetch = globalThis.fetch;
  #webSocket = globalThis.WebSocket;
  #token;

  /** @param {Target} target */
  constructor({ url, token }) {
    this.#token = token;
    Object.assign(globalThis, { WebSocket: RefusedSocket });
    globalThis.fetch = async (address, options) => {
      const post = { path: String(address).slice(ADDRESS.length), body: String(options?.body) };
      // A client falls back to HTTP only after the site has answered its health check.
      const mode = this.mode === "losing replies" && post.path === "/health" ? "online" : this.mode;
      const isChange = /"(commands|delta)":/.test(post.body);
      if (mode === "offline" || (mode === "losing replies" && !isChange)) throw new TypeError("offline");
      const signal = mode === "online" ? options?.signal : null;
      const response = await this.#fetch.call(globalThis, url + post.path, { ...options, signal });
      if (isChange && response.ok) this.posts.push(post);
      if (mode === "online") return response;
      throw new TypeError("the reply is lost");
    };
  }

  /**
   * Passes a new client to `use`, and then closes it. This stands for one page load.
   *
   * @template T
   * @param {{ sites?: string[], storage?: null }} options
   * @param {(client: import("quipu-crdt/client").Client) => Promise<T>} use
   */
  async session({ sites = [ADDRESS], ...options }, use) {
    const onError = (/** @type {Error} */ error) => this.errors.push(String(error));
    const client = connect(sites, { ...options, token: this.#token, onError });
    try {
      return await use(client);
    } finally {
      await client.close();
    }
  }

  /**
   * Returns keys as a device without storage sees them.
   *
   * @param {string[]} keys
   */
  viewSite(keys) {
    return this.session({ storage: null }, async (client) => {
      await open(client, keys);
      await client.sync();
      return view(client, keys);
    });
  }

  /** @param {Post} post */
  async send({ path, body }) {
    const headers = { authorization: `Bearer ${this.#token}` };
    const response = await fetch(ADDRESS + path, { method: "POST", headers, body });
    const reply = await response.text();
    if (!response.ok || reply.includes('"error"')) throw new Error(`${path}: ${reply}`);
  }

  close() {
    globalThis.fetch = this.#fetch;
    globalThis.WebSocket = this.#webSocket;
  }
}

/**
 * Fills the default storage over three page loads, and returns what it must show later.
 *
 * @param {Target} target
 * @returns {Promise<Recording & { errors: string[] }>}
 */
export async function write(target) {
  const network = new Network(target);
  const deviceKeys = [...SHARED_KEYS, ...NEW_KEYS, REMOVED_KEY];
  try {
    await network.session({}, (client) => editOnline(network, client));

    // The site applies this command, but it stays in the outbox.
    network.mode = "losing replies";
    await network.session({}, async (client) => {
      const sent = network.posts.length;
      (await client.counter("edited:counter")).add(20);
      await until(() => network.posts.length > sent);
    });

    network.mode = "offline";
    await network.session({}, editOffline);
    await network.session({ sites: [] }, async (client) => {
      (await client.open(LOCAL_KEY, quipu.Text)).insert(0, "only here");
      await client.sync();
    });

    const time = Date.now();
    return await at(time, async () => {
      const device = await network.session({}, (client) => view(client, deviceKeys));
      const local = await network.session({ sites: [] }, (client) => view(client, [LOCAL_KEY]));
      network.mode = "online";
      const site = await network.viewSite([...SHARED_KEYS, ...NEW_KEYS]);
      return { time, posts: network.posts, site, device, local, errors: network.errors };
    });
  } finally {
    network.close();
  }
}

/**
 * Opens the default storage offline, and then twice online. Returns the views of each step.
 *
 * @param {Target & { recording: Recording }} target an empty site
 */
export async function read({ recording, ...target }) {
  const network = new Network(target);
  const [deviceKeys, siteKeys] = [Object.keys(recording.device), Object.keys(recording.site)];
  const synchronize = () =>
    network.session({}, async (client) => {
      await open(client, siteKeys);
      await client.sync();
      return view(client, siteKeys);
    });
  try {
    for (const post of recording.posts) await network.send(post);

    // The outbox drops commands after 29 days, so the clock goes back to the recording.
    return await at(recording.time, async () => {
      const siteBefore = await network.viewSite(siteKeys);
      network.mode = "offline";
      const offline = await network.session({}, (client) => view(client, deviceKeys));
      const local = await network.session({ sites: [] }, (client) =>
        view(client, Object.keys(recording.local)),
      );
      network.mode = "online";
      await synchronize();
      const online = await synchronize();
      const siteAfter = await network.viewSite(siteKeys);
      return { siteBefore, offline, local, online, siteAfter, errors: network.errors };
    });
  } finally {
    network.close();
  }
}

/**
 * @param {Network} network
 * @param {import("quipu-crdt/client").Client} client
 */
async function editOnline(network, client) {
  const handles = await open(client, [...SHARED_KEYS, REMOVED_KEY]);
  for (const prefix of ["saved", "edited"]) {
    handles[`${prefix}:counter`].add(1);
    addTwo(handles[`${prefix}:set`]);
    handles[`${prefix}:hash`].set("name", "Ada");
    handles[`${prefix}:hash`].set("city", "Paris");
    handles[`${prefix}:hash`].add("visits", 1);
    for (const [type, [, edit]] of Object.entries(STATES)) edit(handles[`${prefix}:${type}`]);
  }
  handles[REMOVED_KEY].insert(0, "deleted at the site");
  await client.sync();

  // These values come from another device, so only the cached snapshots have them.
  const commands = [
    ["INCRBY", "saved:counter", "4000"],
    ["INCRBY", "edited:counter", "4000"],
    ["SADD", "saved:set", "theirs"],
    ["HSET", "saved:hash", "theirs", "yes"],
    ["DEL", REMOVED_KEY],
  ];
  await network.send({ path: "/v1/sources/another-device-1", body: JSON.stringify({ first: 1, commands }) });
  await until(() => handles["saved:counter"].value === 4001 && handles["edited:counter"].value === 4001);
  await until(() => handles["saved:set"].has("theirs") && handles["saved:hash"].get("theirs"));
  await until(() => handles[REMOVED_KEY].removed);
}

/** @param {import("quipu-crdt/client").Client} client */
async function editOffline(client) {
  const handles = await open(client, [...SHARED_KEYS, ...NEW_KEYS]);
  handles["edited:counter"].add(300);
  replace("tea", "milk")(handles["edited:set"]);
  handles["edited:hash"].set("name", "Grace");
  handles["edited:hash"].add("visits", 10);
  handles["edited:hash"].delete("city");
  for (const [type, [, , edit]] of Object.entries(STATES)) edit(handles[`edited:${type}`]);
  handles["new:counter"].add(-5);
  handles["new:Cart"].add("tea", 2);
}

/**
 * Returns the handles of keys, by key.
 *
 * @param {any} client
 * @param {string[]} keys
 * @returns {Promise<Record<string, any>>}
 */
async function open(client, keys) {
  const entries = keys.map(async (key) => {
    const type = key.split(":")[1];
    return [key, await (type in STATES ? client.open(key, STATES[type][0]) : client[type](key))];
  });
  return Object.fromEntries(await Promise.all(entries));
}

/**
 * Returns the values and flags of keys as JSON data.
 *
 * @param {import("quipu-crdt/client").Client} client
 * @param {string[]} keys
 * @returns {Promise<View>}
 */
async function view(client, keys) {
  const handles = Object.entries(await open(client, keys));
  const entries = handles.map(([key, { value, saved, removed }]) => [key, { value, saved, removed }]);
  const json = JSON.stringify(Object.fromEntries(entries), (_, value) => {
    if (value instanceof Map || value instanceof Set) return [...value];
    return typeof value === "bigint" ? `${value}n` : value;
  });
  return JSON.parse(json);
}

/**
 * Runs `action` with a stopped clock.
 *
 * @template T
 * @param {number} time
 * @param {() => Promise<T>} action
 */
async function at(time, action) {
  const { now } = Date;
  Date.now = () => time;
  try {
    return await action();
  } finally {
    Date.now = now;
  }
}

/** @param {() => unknown} condition */
async function until(condition) {
  const deadline = performance.now() + 30_000;
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(`not true within 30 seconds: ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}
