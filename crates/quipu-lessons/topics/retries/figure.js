// An add is retried after a timeout. The fixed node stores the add's ID with the sum, and so applies it once.

import { server, swap } from "../figures.js";

/** @param {{ storesIds: boolean }} settings */
const counter = ({ storesIds }) => server({
  async add({ delta }, cx) {
    const id = `${cx.me}@${Math.round(cx.now)}`;
    const apply = (/** @type {{ sum: number, done?: string[] }} */ old) => {
      if (!storesIds) return { sum: old.sum + delta };
      return old.done?.includes(id) ? old : { sum: old.sum + delta, done: [...(old.done ?? []), id] };
    };

    for (;;) {
      try {
        await swap(cx.kv("lin-kv"), "counter", { sum: 0 }, apply);
        return {};
      } catch (/** @type {any} */ error) {
        if (error.code !== "timeout") throw error;
      }
    }
  },
  read: async (_request, cx) => ({ value: (await cx.kv("lin-kv").read("counter", { sum: 0 })).sum }),
});

export const broken = counter({ storesIds: false });
export const fixed = counter({ storesIds: true });
