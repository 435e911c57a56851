// The same register in a sequentially consistent store, and in a linearizable one.

import { server } from "../figures.js";

/** @param {(cx: any) => any} storeOf */
const register = (storeOf) => server({
  async write({ value }, cx) {
    await storeOf(cx).write("address", value);
    return {};
  },
  read: async (_request, cx) => ({ value: await storeOf(cx).read("address", "none") }),
});

export const broken = register((cx) => cx.kv("seq-kv"));
export const fixed = register((cx) => cx.kv("lin-kv"));
