// Structural sharing between the old and the new value of a state, so that `===` tells what has changed.

/** @type {(value: unknown) => boolean} */
const isContainer = (value) => typeof value === "object" && value !== null;

/**
 * Returns `old` if it equals `fresh`. Otherwise returns `fresh`, with its unchanged children replaced by the old ones.
 *
 * @param {any} old
 * @param {any} fresh
 * @returns {any}
 */
export function reuse(old, fresh) {
  if (!isContainer(old) || !isContainer(fresh) || Array.isArray(old) !== Array.isArray(fresh)) return fresh;
  const keys = Object.keys(fresh);
  let isSame = keys.length === Object.keys(old).length;
  for (const key of keys) {
    const wasThere = Object.prototype.hasOwnProperty.call(old, key);
    if (wasThere) fresh[key] = reuse(old[key], fresh[key]);
    isSame &&= wasThere && Object.is(old[key], fresh[key]);
  }
  if (isSame) return old;
  if (Array.isArray(fresh)) reuseShifted(old, fresh);
  return fresh;
}

/**
 * Reuses the items whose index has changed.
 *
 * @param {unknown[]} old
 * @param {unknown[]} fresh
 */
function reuseShifted(old, fresh) {
  /** @type {Map<string, unknown[]>} */
  const unused = new Map();
  for (let index = old.length - 1; index >= 0; index--) {
    if (!isContainer(old[index]) || old[index] === fresh[index]) continue;
    const content = JSON.stringify(old[index]);
    (unused.get(content) ?? unused.set(content, []).get(content))?.push(old[index]);
  }
  if (unused.size === 0) return;
  fresh.forEach((item, index) => {
    if (isContainer(item) && item !== old[index]) fresh[index] = reuse(unused.get(JSON.stringify(item))?.pop(), item);
  });
}
