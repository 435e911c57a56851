// @ts-check
// Searches for an order in which transactions on registers could have run one at a time.

/**
 * @typedef {[kind: "r" | "w", key: string, value: any]} Operation
 * @typedef {{ operations: Operation[], began: number, ended: number, isCertain: boolean }} Transaction One that is not certain
 *   may have had no effect, and the results of its reads are unknown.
 */

/** The search gives up after this many partial orders, because their number can double with each concurrent transaction. */
const PREFIXES_MAX = 20_000;

/**
 * Returns true if some order explains every read, false if none does, and null if the search gives up. A transaction that has
 * ended before another began comes first.
 * @param {Transaction[]} transactions
 * @param {unknown} initial the value of a register before its first write
 * @returns {boolean | null}
 */
export function hasSerialOrder(transactions, initial) {
  const seen = new Set();

  /** @type {(rest: number[], registers: Record<string, unknown>) => boolean} */
  const search = (rest, registers) => {
    if (rest.every((index) => !transactions[index].isCertain)) return true;
    const prefix = JSON.stringify([rest, Object.entries(registers).sort()]);
    if (seen.has(prefix) || seen.size >= PREFIXES_MAX) return false;
    seen.add(prefix);

    const firstEnd = Math.min(...rest.map((index) => transactions[index].ended));
    return rest.filter((index) => transactions[index].began <= firstEnd).some((next) => {
      const after = execute(transactions[next], registers, initial);
      return after !== null && search(rest.filter((index) => index !== next), after);
    });
  };
  return search([...transactions.keys()], {}) || (seen.size >= PREFIXES_MAX ? null : false);
}

/**
 * Returns the registers after a transaction, or null if it has read something else than they hold.
 * @param {Transaction} transaction
 * @param {Record<string, unknown>} before
 * @param {unknown} initial
 */
function execute({ operations, isCertain }, before, initial) {
  const registers = { ...before };
  for (const [kind, key, value] of operations) {
    if (kind === "w") registers[key] = value;
    else if (isCertain && value !== (registers[key] ?? initial)) return null;
  }
  return registers;
}
