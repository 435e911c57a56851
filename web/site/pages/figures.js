// @ts-check
// Small computations for the answers of the interview questions.

/** Merges three copies in random orders, each at least once. Returns how many different results there are. */
export function mergeInAnyOrder(orders = 1000) {
  const copies = [3, 5, 9];
  const results = { maximum: new Set(), sum: new Set() };
  for (let order = 0; order < orders; order += 1) {
    const again = copies.filter(() => Math.random() < 0.5);
    const arrivals = [...copies, ...again].map((copy) => [Math.random(), copy]).sort(([a], [b]) => a - b).map(([, copy]) => copy);
    results.maximum.add(arrivals.reduce((a, b) => Math.max(a, b)));
    results.sum.add(arrivals.reduce((a, b) => a + b));
  }
  return { orders, maximum: results.maximum.size, sum: results.sum.size };
}

export const BUCKETS = 2048;
export const VIEWERS = 100_000_000;
/** Six bits hold the longest run of zeros of a bucket. */
export const SKETCH_BYTES = (6 * BUCKETS) / 8;
/** The number of viewers after which the page may handle other events. */
const CHUNK = 5_000_000;

/** Counts all viewers with a HyperLogLog, and returns its estimate.
 * @param {number} seed selects the hash functions
 */
export async function countViewers(seed) {
  const ranks = new Uint8Array(BUCKETS);
  for (let first = 0; first < VIEWERS; first += CHUNK) {
    addViewers(ranks, first, hash(2 * seed), hash(2 * seed + 1));
    await new Promise((resume) => setTimeout(resume));
  }

  const sum = ranks.reduce((total, rank) => total + 2 ** -rank, 0);
  return ((0.7213 / (1 + 1.079 / BUCKETS)) * BUCKETS * BUCKETS) / sum;
}

/**
 * Adds a chunk of viewers to the buckets. A viewer's ID is hashed with one key for its bucket, and with another for its rank.
 * @type {(ranks: Uint8Array, first: number, bucketKey: number, rankKey: number) => void}
 */
function addViewers(ranks, first, bucketKey, rankKey) {
  const lowest = Math.min(...ranks);
  for (let viewer = first; viewer < first + CHUNK; viewer += 1) {
    const rank = Math.clz32(hash(viewer ^ rankKey)) + 1;
    // Most viewers change no bucket, and need no second hash.
    if (rank <= lowest) continue;
    const bucket = hash(viewer ^ bucketKey) & (BUCKETS - 1);
    ranks[bucket] = Math.max(ranks[bucket], rank);
  }
}

/** The finalizer of MurmurHash3, which spreads every bit.
 * @param {number} number
 */
function hash(number) {
  let bits = number;
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return bits ^ (bits >>> 16);
}
