// A log in one key of a store. The broken node appends by a plain write, the fixed one by compare-and-swap.

import { server, swap } from "../figures.js";

/** @type {typeof swap} */
async function overwrite(store, key, initial, change) {
  const old = await store.read(key, initial);
  await store.write(key, change(old));
  return old;
}

/** @param {typeof swap} update */
const log = (update) => server({
  async send({ key, msg }, cx) {
    const before = await update(cx.kv("lin-kv"), key, [], (old) => [...old, msg]);
    return { offset: before.length };
  },
});

export const broken = log(overwrite);
export const fixed = log(swap);
