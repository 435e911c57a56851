/**
 * Makes an object's methods and getters work when they are called on a `Proxy` of it, as Vue's `ref` makes
 * one. Private fields are not accessible through a proxy.
 *
 * @param {object} object
 */
export function bindMembers(object) {
  for (let type = Object.getPrototypeOf(object); type !== Object.prototype; type = Object.getPrototypeOf(type)) {
    for (const [name, { get, value }] of Object.entries(Object.getOwnPropertyDescriptors(type))) {
      if (name === "constructor" || Object.hasOwn(object, name)) continue;
      const member = get ? { get: get.bind(object) } : { value: value.bind(object), writable: true };
      Object.defineProperty(object, name, { ...member, configurable: true });
    }
  }
}
