// A snapshot of the objects that all programs in one Node process share: the globals and the built-in modules.
//
// Restoring it undoes an undeclared variable, a polyfill or a listener on `process`. A `vm` context for each node would
// not: contexts share Node's modules, and their results fail `instanceof` in any other context.
"use strict";

// The program may replace these.
const { defineProperty, deleteProperty, getOwnPropertyDescriptor, getPrototypeOf, isExtensible, ownKeys } = Reflect;
const { hasOwn, is } = Object;

/** The properties of one object. */
class Saved {
  /** @param {any} object */
  constructor(object) {
    this.object = object;
    this.prototype = getPrototypeOf(object);
    this.wasExtensible = isExtensible(object);
    this.descriptors = new Map(ownKeys(object).map((key) => [key, getOwnPropertyDescriptor(object, key) ?? {}]));
    /** The properties whose values are compared. */
    this.keys = [...this.descriptors].filter(([, { writable }]) => writable).map(([key]) => key);
    this.values = this.keys.map((key) => object[key]);
  }

  isUnchanged() {
    const { object, keys, values } = this;
    for (let index = 0; index < keys.length; index++) {
      if (!is(object[keys[index]], values[index])) return false;
    }
    return (
      ownKeys(object).length === this.descriptors.size &&
      getPrototypeOf(object) === this.prototype &&
      isExtensible(object) === this.wasExtensible
    );
  }

  /** Returns false if a change cannot be undone, as in a frozen object. */
  restore() {
    if (this.isUnchanged()) return true;

    const { object, descriptors } = this;
    for (const key of ownKeys(object)) {
      if (!descriptors.has(key)) deleteProperty(object, key);
    }
    for (const [key, descriptor] of descriptors) {
      const current = getOwnPropertyDescriptor(object, key);
      if (!current || !is(current.value, descriptor.value)) defineProperty(object, key, descriptor);
    }
    return this.isUnchanged();
  }
}

/** The saved state of all objects that can be reached from some roots. */
class Snapshot {
  #seen;
  /** @type {Saved[]} */
  #objects = [];
  /**
   * Functions without properties of their own. They are most of the objects, and have a cheaper check.
   *
   * @type {Function[]}
   */
  #methods = [];
  /**
   * Checks of the values behind accessors.
   *
   * @type {(() => boolean)[]}
   */
  #checks = [];
  #isValid = true;

  /** @param {unknown[]} ignored Objects that Node itself changes. */
  constructor(ignored) {
    this.#seen = new WeakSet(ignored.map(Object));
  }

  /**
   * Saves a value and all that it refers to, unless it is saved already. Returns the value.
   *
   * @param {any} value
   */
  add(value) {
    if (Object(value) !== value || this.#seen.has(value)) return value;
    this.#seen.add(value);

    const keys = ownKeys(value);
    if (typeof value === "function" && keys.every((key) => key === "name" || key === "length")) {
      this.#methods.push(value);
      return value;
    }

    // The accessors of a prototype belong to its instances. Those of `RegExp` show the last match.
    if (!hasOwn(value, "constructor") && value !== RegExp) keys.forEach((key) => this.#watchAccessor(value, key));
    const saved = new Saved(value);
    this.#objects.push(saved);
    this.add(saved.prototype);
    for (const descriptor of saved.descriptors.values()) this.add(descriptor.value);
    return value;
  }

  /**
   * Watches a property if it is an accessor. Most getters load a part of Node, so they run only if the program calls
   * them. A setter stores its value out of reach.
   *
   * @param {any} object
   * @param {string | symbol} key
   */
  #watchAccessor(object, key) {
    const { get, set, configurable } = getOwnPropertyDescriptor(object, key) ?? {};
    if (!get || typeof key === "symbol") return;

    if (configurable) {
      const getter = new Proxy(get, { apply: (_, self) => this.add(get.call(self)) });
      defineProperty(object, key, { get: getter, set: set && this.invalidating(set) });
    } else if (set && get.name !== "deprecated") {
      // A deprecated getter, such as `crypto.fips`, would print a warning into the node's log.
      const value = this.add(object[key]);
      this.#checks.push(() => is(object[key], value) || (Reflect.set(object, key, value) && is(object[key], value)));
    }
  }

  /** Notes that the program has changed state that a snapshot cannot restore. */
  invalidate() {
    this.#isValid = false;
  }

  /**
   * Wraps a function, so that a call invalidates the snapshot.
   *
   * @template {Function} F
   * @param {F} original
   * @returns {F}
   */
  invalidating(original) {
    return new Proxy(original, {
      apply: (_, self, values) => {
        this.invalidate();
        return Reflect.apply(original, self, values);
      },
    });
  }

  /** Undoes the program's changes. Returns false if that is impossible. */
  restore() {
    return (
      this.#isValid &&
      this.#objects.every((saved) => saved.restore()) &&
      this.#checks.every((check) => check()) &&
      !this.#methods.some(hasEnumerableProperty)
    );
  }
}

/** @param {object} object */
function hasEnumerableProperty(object) {
  return Object.keys(object).length > 0;
}

module.exports = { Snapshot };
