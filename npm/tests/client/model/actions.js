// The random steps of a run. This module is the script of the page.
import { GCounter } from "quipu-crdt";
import { clearStorage, deliverMessages, dropConnections, holdMessages } from "./faults.js";
import { World, sleep } from "./world.js";

/** @import { Kind, Settings, Tab } from "./world.js" */

/**
 * A step in one tab. `kind` names one of the states, and `choice` is a random number for any other decision.
 *
 * @typedef {(step: { world: World, tab: Tab, kind: Kind, choice: number }) => unknown} Action
 */

/** Each increment is another bit of the counter, and a number has room for this many. */
const COUNTER_BITS = 50;

/** @type {(...codes: string[]) => (error: any) => void} */
const allow = (...codes) => (error) => {
  if (!codes.includes(error.code)) throw error;
};

/** Returns one of the tab's last two handles of a state, so often a stale one. */
function heldHandle({ world, tab, kind, choice }) {
  const handles = tab.handles.filter(({ key }) => key === world.keyOf(kind)).slice(-2);
  return handles[choice % handles.length];
}

/**
 * Makes a change that can be recognised in a value, and enters it into the ledger.
 *
 * @type {(world: World, tab: Tab, handle: any, write: (id: string) => void) => void}
 */
function change(world, tab, handle, write) {
  const id = `<${world.ledger.changes.length}>`;
  write(id);
  world.log.push(`  ${id} in ${handle.key}`);
  world.ledger.changes.push({ id, key: handle.key, tab, isIn: (value) => JSON.stringify(value).includes(id) });
}

/** @type {(world: World, tab: Tab, state: any) => void} */
const edit = (world, tab, state) => change(world, tab, state, (id) => (state.body ? state.body.insert(0, id) : state.add(id)));

/** @type {Action} */
async function increment({ world, tab }) {
  const counter = await world.open(tab, "counter");
  const bit = world.ledger.changes.filter(({ key }) => key === counter.key).length;
  if (bit >= COUNTER_BITS) return;

  counter.add(2 ** bit);
  world.ledger.changes.push({ id: `bit ${bit}`, key: counter.key, tab, isIn: (value) => Math.floor(value / 2 ** bit) % 2 === 1 });
}

/** @type {Action} */
async function addMember({ world, tab, choice }) {
  const collection = await world.open(tab, choice % 3 ? "hash" : "set");
  change(world, tab, collection, (id) => (choice % 3 === 1 ? collection.set(id, "") : collection.add(id)));
}

/** @type {Action} */
async function deleteMember({ world, tab, choice }) {
  const collection = await world.open(tab, choice % 2 ? "hash" : "set");
  const { key } = collection;
  const id = `<${world.ledger.changes.length}>`;
  await world.readServer(choice % 2 ? ["HSET", key, id, ""] : ["SADD", key, id]);

  collection.delete(id);
  world.ledger.changes.push({ id, key, tab, isIn: (value) => !JSON.stringify(value).includes(id) });
}

/** @type {Action} */
async function discardHandle(step) {
  const handle = heldHandle(step);
  if (!handle) return;
  step.world.ledger.settle("discarded", ({ key, tab, isIn }) => key === handle.key && tab.device === step.tab.device && isIn(handle.value));
  await handle.discard();
}

/** @type {Action} */
async function discardKey({ world, tab, kind }) {
  const key = world.keyOf(kind);
  await tab.client.discard(key);

  const hasSeen = (change) => tab.unreadable.has(change) || tab.handles.some((handle) => handle.key === key && change.isIn(handle.value));
  world.ledger.settle("discarded", (change) => change.key === key && change.tab.device === tab.device && hasSeen(change));
}

/** @type {Action} */
async function openAsOtherType({ world, tab, kind }) {
  const key = world.keyOf(kind);
  try {
    (await tab.client.open(key, GCounter)).release();
  } catch (error) {
    if (/already open/.test(error.message)) return;
    allow("WRONGTYPE")(error);
    for (const change of world.ledger.owed((change) => change.key === key)) tab.unreadable.add(change);
  }
}

/** @type {Action} */
async function erase({ world, tab, choice }) {
  const force = choice % 3 === 0;
  await tab.client.erase({ force });
  if (force) world.ledger.settle("discarded", (change) => change.tab.device === tab.device);
  await world.reload(tab.device);
}

/** @type {Action} */
function release({ tab, choice }) {
  const handle = tab.handles[choice % tab.handles.length];
  handle.isReleased = true;
  handle.release();
}

/** @type {Action} */
function visit({ world, tab, kind, choice }) {
  const presence = tab.client.presence(world.keyOf(kind));
  presence.set(choice);
  if (choice % 2) presence.release();
}

/** @type {Action} */
function clear({ world, tab, choice }) {
  world.ledger.noteCleared(tab.device);
  return clearStorage(tab.device.storage, choice % 2 ? "close" : "versionchange");
}

/** The actions, with their weights and the codes that they may throw. @type {Record<string, [number, Action, ...string[]]>} */
const ACTIONS = {
  edit: [24, async ({ world, tab, kind }) => edit(world, tab, await world.open(tab, kind))],
  "edit a held handle": [4, (step) => heldHandle(step) && edit(step.world, step.tab, heldHandle(step))],
  increment: [3, increment],
  "add a member": [4, addMember],
  "delete a member": [2, deleteMember],
  open: [4, ({ world, tab, kind }) => world.open(tab, kind)],
  "open as another type": [2, openAsOtherType],
  release: [5, release],
  restore: [5, (step) => heldHandle(step)?.restore(), "CLOSED"],
  discard: [10, discardHandle],
  "discard by key": [4, discardKey, "UNSAVED"],
  erase: [1, erase, "UNSAVED"],
  sync: [5, ({ tab }) => tab.client.sync(150), "TIMEOUT", "REMOVED"],
  presence: [1, visit],
  reload: [2, ({ world, tab }) => world.reload(tab.device, [tab])],
  restart: [2, ({ world, tab }) => world.reload(tab.device)],
  "remove at the server": [5, ({ world, kind }) => world.readServer(["DEL", world.keyOf(kind)])],
  "go offline": [4, ({ world, tab }) => world.setNetwork(tab.device, "down")],
  "go online": [4, ({ world, tab }) => world.setNetwork(tab.device, "up")],
  "lose a reply": [1, ({ world, tab }) => world.setNetwork(tab.device, "losing a reply")],
  "hold messages": [3, ({ tab }) => holdMessages(tab.device.storage)],
  "deliver messages": [4, ({ tab }) => deliverMessages(tab.device.storage)],
  "lose the connection to the storage": [3, ({ tab }) => dropConnections(tab.device.storage)],
  "lose the storage": [1, clear],
};

const NAMES = Object.entries(ACTIONS).flatMap(([name, [weight]]) => Array(weight).fill(name));

/**
 * Runs one seed. Returns the fates of its changes, or the failure with all steps.
 *
 * @param {Settings} settings
 */
export async function run(settings) {
  const world = new World(settings);
  try {
    for (const device of world.devices) await world.reload(device);

    // All steps are drawn first, so that they do not depend on timing.
    const plan = Array.from({ length: settings.steps }, () => ({
      name: world.pick(NAMES),
      device: world.pick([world.devices[0], ...world.devices]),
      index: world.random(2),
      kind: world.pick(["list", "list", "note"]),
      choice: world.random(600),
      pause: world.pick([0, 0, 5, 30]),
    }));

    for (const { name, device, index, kind, choice, pause } of plan) {
      const [, action, ...codes] = ACTIONS[name];
      world.log.push(`${device.storage}, tab ${index}: ${name} (${kind}, ${choice})`);
      await (async () => action({ world, tab: device.tabs[index], kind, choice }))().catch(allow(...codes));

      if (pause > 0) await sleep(pause);
      for (const tab of device.tabs) await world.checkSaved(tab);
    }

    await world.checkEnd();
    return { fates: world.ledger.changes.map(({ fate }) => fate) };
  } catch (error) {
    return { failure: [...world.log, error.stack].join("\n") };
  } finally {
    await Promise.all(world.devices.flatMap(({ tabs }) => tabs.map(({ client }) => client.close())));
  }
}
