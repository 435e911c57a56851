// What the tests know of each type: how to create a replica, and the commands of the scripts in ../crates/quipu-crdt/vectors.
import * as quipu from "quipu-crdt";

const path = (text) => text.split(".").map((step) => (/^\d+$/.test(step) ? Number(step) : step));
const minor = (text) => {
  const [, sign, whole, cents = ""] = text.match(/^(-?)(\d+)\.?(\d*)$/);
  return BigInt(sign + whole + cents.padEnd(2, "0"));
};
const adds = { add: (set, element) => set.add(element), remove: (set, element) => set.delete(element) };
const flag = { enable: (flag) => flag.enable(), disable: (flag) => flag.disable() };
const sums = { add: (counter, step) => counter.add(Number(step)) };

/** The types by the names of their scripts: the class, its commands, and its arguments between name and incarnation. */
export const types = {
  "amount-counter": [quipu.AmountCounter, { add: (sum, amount) => sum.add(minor(amount)) }, "EUR", 2],
  "bounded-counter": [quipu.BoundedCounter, {
    increment: (stock, amount) => stock.increment(Number(amount)),
    decrement: (stock, amount) => stock.decrement(Number(amount)),
    give: (stock, to, amount) => stock.transfer(to, Number(amount)),
    inherit: (stock, old) => stock.inherit(old),
  }],
  "cart": [quipu.Cart, {
    add: (cart, product, quantity) => cart.add(product, Number(quantity)),
    set: (cart, product, quantity) => cart.setQuantity(product, Number(quantity)),
    decrement: (cart, product, quantity) => cart.decrement(product, Number(quantity)),
    remove: (cart, product) => cart.delete(product),
    note: (cart, product, note) => cart.setNote(product, note),
    checkout: (cart) => cart.checkout(),
    fulfil: (cart, index) => cart.fulfil(cart.orders[index % cart.orders.length]),
    cancel: (cart, index) => cart.cancel(cart.orders[index % cart.orders.length].id),
    clear: (cart) => cart.clear(),
  }],
  "document": [quipu.Document, {
    set: (document, at, value) =>
      value === "counter" ? document.setCounter(path(at)) : document.set(path(at), JSON.parse(value)),
    ensure: (document, at, value) =>
      value === "counter" ? document.ensureCounter(path(at)) : document.ensure(path(at), JSON.parse(value)),
    insert: (document, at, value) => document.insert(path(at), JSON.parse(value)),
    "remove-item": (document, at) => document.deleteItem(path(at)),
    move: (document, at, to) => document.move(path(at), Number(to)),
    "set-timed": (document, at, value, now) => document.setTimed(path(at), JSON.parse(value), Number(now)),
    increment: (document, at, step) => document.increment(path(at), Number(step)),
  }],
  "dw-flag": [quipu.DwFlag, flag],
  "ew-flag": [quipu.EwFlag, flag],
  "g-counter": [quipu.GCounter, { increment: (counter, amount) => counter.increment(Number(amount)) }],
  "g-set": [quipu.GSet, { insert: (set, element) => set.add(element) }],
  "hyper-log-log": [quipu.HyperLogLog, { add: (sketch, element) => sketch.add(element) }],
  "lww-register": [quipu.LwwRegister, { set: (register, value, _, time) => register.set(value, Number(time)) }],
  "mv-register": [quipu.MvRegister, {
    write: (register, value) => register.set(value),
    clear: (register) => register.clear(),
  }],
  "or-map": [quipu.SetMap, {
    add: (map, key, element) => map.add(key, element),
    take: (map, key, element) => map.remove(key, element),
    remove: (map, key) => map.delete(key),
    clear: (map) => map.clear(),
  }],
  "or-set": [quipu.OrSet, { ...adds, clear: (set) => set.clear() }],
  "pn-counter": [quipu.PnCounter, {
    increment: (counter, amount) => counter.add(Number(amount)),
    decrement: (counter, amount) => counter.add(-Number(amount)),
  }],
  "pn-counter-map": [quipu.PnCounterMap, {
    add: (map, key, change) => map.add(key, Number(change)),
    remove: (map, key) => map.delete(key),
    clear: (map) => map.clear(),
    purge: (map) => map.purge(),
  }],
  "resettable-counter": [quipu.ResettableCounter, { ...sums, reset: (counter) => counter.reset() }],
  "rw-set": [quipu.RwSet, adds],
  "text": [quipu.Text, {
    insert: (text, at, inserted) => text.insert(Number(at), inserted),
    delete: (text, start, end) => text.delete(Number(start), Number(end)),
  }],
  "version-vector": [quipu.VersionVector, { next: (versions) => versions.next() }],
  "windowed-counter": [quipu.MinuteCounter, {
    add: (counter, amount, _, time) => counter.add(Number(amount), Number(time)),
  }],
};

/** Some lines of a script for each type. */
export const commands = {
  "amount-counter": ["add 12.34", "add -2"],
  "bounded-counter": ["increment 10", "decrement 3", "give b@2 2"],
  "cart": ["add milk 2", "add tea 1", "set milk 5", "remove milk", "note tea green", "checkout", "cancel 0"],
  "document": ['set title "Shopping"', "set list []", 'insert list.0 "milk"', 'insert list.1 {"a":[1,2.5,null,true]}',
    "remove-item list.0", "set visits counter", "increment visits 2", "remove-item list"],
  "dw-flag": ["enable", "disable"],
  "ew-flag": ["enable", "disable"],
  "g-counter": ["increment 1", "increment 300"],
  "g-set": ["insert milk", "insert tea", "insert ö"],
  "hyper-log-log": ["add ann", "add bob", "add carol"],
  "lww-register": ["set draft at 5000", "set final at 4700"],
  "mv-register": ["write a", "write b", "clear"],
  "or-map": ["add fruit apple", "add tools saw", "take fruit apple", "remove fruit", "clear"],
  "or-set": ["add milk", "add tea", "remove milk", "clear"],
  "pn-counter": ["increment 5", "decrement 7"],
  "pn-counter-map": ["add home 1", "add home -5", "add cart 2", "remove home", "clear", "purge"],
  "resettable-counter": ["add 1", "add -5", "reset"],
  "rw-set": ["add milk", "remove milk", "add tea"],
  "text": ["insert 0 Hello", "insert 3 🧶é", "delete 1 3", "delete 0 1"],
  "version-vector": ["next"],
  "windowed-counter": ["add 2 at 57000", "add 1 at 12000", "add 3 at 71000"],
};

/** Creates the replica with this id, such as `alice@1f`. */
export function replica(type, id) {
  const [Class, , ...more] = types[type];
  const [name, incarnation] = id.split("@");
  return new Class(name, ...more, Number.parseInt(incarnation, 16));
}

/** Makes the change that a line of a script describes, and returns its delta. */
export function perform(type, replica, line) {
  const [command, ...words] = line.split(" ");
  return types[type][1][command](replica, ...words);
}
