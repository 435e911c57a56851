// The devices and tabs of one run, and the checks of the invariant. A tab is a client, and the tabs of a device share a database.
import { GSet, Text } from "quipu-crdt";
import { connect } from "quipu-crdt/client";
import { generator } from "../../random.js";
import { deliverMessages } from "./faults.js";
import { Ledger } from "./ledger.js";

/** @import { Client } from "quipu-crdt/client" */
/** @import { Change } from "./ledger.js" */

/** @typedef {{ storage: string, url: string, token: string, tabs: Tab[] }} Device */
/** @typedef {{ seed: number, steps: number, site: string, password: string, devices: Omit<Device, "tabs">[] }} Settings */
/** @typedef {keyof typeof KINDS} Kind */

/**
 * @typedef {object} Tab
 * @property {Device} device
 * @property {Client} client
 * @property {any[]} handles all that it has opened, including released ones
 * @property {Set<Change>} unreadable the changes in the copies that it has failed to open
 */

const TABS = 2;
const TIMEOUT_MS = 60_000;

/** The time for a report that is already on its way. */
const GRACE_MS = 5000;

/** For each kind of key, how a client opens it and how the server reads it. */
const KINDS = {
  list: { open: (client, key) => client.open(key, GSet), read: ["QUIPU.STATE", "GET"] },
  note: { open: (client, key) => client.open(key, { body: Text }), read: ["QUIPU.STATE", "GET"] },
  counter: { open: (client, key) => client.counter(key), read: ["GET"] },
  set: { open: (client, key) => client.set(key, { members: [] }), read: ["SMEMBERS"] },
  hash: { open: (client, key) => client.hash(key), read: ["HGETALL"] },
};

/** @param {number} delay */
export const sleep = (delay) => new Promise((resolve) => setTimeout(resolve, delay));

export class World {
  ledger = new Ledger();
  /** @type {string[]} */
  log = [];

  /** @param {Settings} settings */
  constructor(settings) {
    this.settings = settings;
    this.random = generator(settings.seed);
    /** @type {Device[]} */
    this.devices = settings.devices.map((device) => ({ ...device, tabs: [] }));
  }

  /** @type {<T>(list: T[]) => T} */
  pick = (list) => list[this.random(list.length)];

  /** @param {Kind} kind */
  keyOf(kind) {
    return `${kind}:${this.settings.seed}`;
  }

  /** @type {(tab: Tab, kind: Kind) => Promise<any>} */
  async open(tab, kind) {
    const handle = await KINDS[kind].open(tab.client, this.keyOf(kind));
    // Each handle has one holder, so that one `release` ends it.
    if (tab.handles.includes(handle) && !handle.isReleased) handle.release();
    else tab.handles.push(Object.assign(handle, { isReleased: false }));
    return handle;
  }

  /**
   * Closes tabs, and opens new ones in their place.
   *
   * @param {Device} device
   * @param {Tab[]} closing
   */
  async reload(device, closing = device.tabs) {
    deliverMessages(device.storage);
    await Promise.all(closing.map(({ client }) => client.close()));
    device.tabs = device.tabs.filter((tab) => !closing.includes(tab));

    while (device.tabs.length < TABS) {
      const { url, token, storage } = device;
      const onError = (error) => {
        this.log.push(`  ${storage} reports ${error.code} ${error.key ?? ""}`);
        this.ledger.report(tab, error);
      };
      const tab = { device, client: connect(url, { token, storage, user: storage, onError }), handles: [], unreadable: new Set() };
      device.tabs.push(tab);
      await this.open(tab, this.pick(["list", "list", "counter"]));
    }
  }

  /** @type {(device: Device, state: "up" | "down" | "losing a reply") => Promise<void>} */
  async setNetwork(device, state) {
    await globalThis.setNetwork(device.url, state);
    if (state === "up") for (const { client } of device.tabs) client.refreshToken();
  }

  /**
   * Settles the changes that the server has, and runs further commands in the same transaction.
   *
   * @param {string[][]} commands
   */
  async readServer(...commands) {
    const { site, password } = this.settings;
    const reads = Object.entries(KINDS).map(([kind, { read }]) => [...read, this.keyOf(kind)]);
    const body = JSON.stringify([["MULTI"], ...reads, ...commands, ["EXEC"]]);
    const headers = { authorization: `Bearer ${password}` };
    const response = await fetch(`${site}/v1/commands`, { method: "POST", headers, body, signal: AbortSignal.timeout(TIMEOUT_MS) });

    const values = (await response.json()).at(-1).result;
    reads.forEach((read, index) => this.ledger.settle("on the server", ({ key, isIn }) => key === read.at(-1) && isIn(values[index])));
  }

  /**
   * Checks that a tab does not call a change saved that nothing accounts for.
   *
   * @param {Tab} tab
   */
  async checkSaved(tab) {
    const owed = () => this.ledger.owed((change) => change.tab === tab && !tab.client.unsavedKeys.includes(change.key));
    if (owed().length > 0) await this.readServer();
    await this.#expectNone(owed, "saved, but not on the server");
  }

  /** Restarts each device offline, where it must show its waiting changes. It must then be able to save them. */
  async checkEnd() {
    for (const device of this.devices) {
      await this.setNetwork(device, "down");
      await this.reload(device);
      const [tab] = device.tabs;
      const handles = await Promise.all(Object.keys(KINDS).map((kind) => this.open(tab, kind)));

      const owed = () => this.ledger.owed((change) => change.tab.device === device);
      const isWaiting = ({ key, isIn }) => !tab.client.saved && handles.some((handle) => handle.key === key && !handle.saved && isIn(handle.value));
      await this.#expectNone(() => owed().filter((change) => !isWaiting(change)), "lost");

      await this.setNetwork(device, "up");
      for (const deadline = Date.now() + TIMEOUT_MS; !tab.client.saved; await sleep(20)) {
        if (Date.now() > deadline) throw new Error(`never saved: ${tab.client.unsavedKeys}`);
        for (const handle of handles) handle.restore?.();
      }
      await this.#expectNone(owed, "saved, but not on the server");
    }
  }

  /** @type {(find: () => Change[], verdict: string) => Promise<void>} */
  async #expectNone(find, verdict) {
    for (const deadline = Date.now() + GRACE_MS; find().length > 0; await sleep(50)) {
      const isLast = Date.now() > deadline;
      await this.readServer();
      if (isLast && find().length > 0) throw new Error(`${verdict}: ${find().map(({ id, key }) => `${id} of ${key}`).join(", ")}`);
    }
  }
}
