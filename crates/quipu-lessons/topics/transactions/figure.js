// The broken node sends each operation to the store on its own. The fixed one applies a whole transaction in one swap.

import { server, swap } from "../figures.js";

/** @typedef {[kind: "r" | "w", key: string, value: string | null]} Operation */

/** @type {Record<string, string>} */
const INITIAL = { Ana: "on", Ben: "on" };

const oneByOne = server({
  async txn({ txn }, cx) {
    const store = cx.kv("lin-kv");
    for (const operation of txn) {
      const [kind, key, value] = operation;
      if (kind === "w") await store.write(key, value);
      else operation[2] = await store.read(key, INITIAL[key]);
    }
    return { txn };
  },
});

const inOneSwap = server({
  async txn({ txn }, cx) {
    const before = await swap(cx.kv("lin-kv"), "rota", INITIAL, (old) => execute(txn, old).registers);
    return { txn: execute(txn, before).completed };
  },
});

/**
 * Returns the registers after a transaction, and its operations with the values that they read.
 * @param {Operation[]} txn
 * @param {Record<string, string | null>} before
 */
function execute(txn, before) {
  const registers = { ...before };
  const completed = txn.map(([kind, key, value]) => {
    if (kind === "w") registers[key] = value;
    return [kind, key, registers[key]];
  });
  return { registers, completed };
}

export const broken = oneByOne;
export const fixed = inOneSwap;
