// The broken node adds up the nodes' counts of distinct viewers. The fixed one is a HyperLogLog with 16 buckets.

import { raise, replica, sum } from "../figures.js";

const BUCKETS = 16;

const ownViewers = new Set();

const sumOfCounts = replica(["counts"], {
  add({ element }, cx) {
    raise(cx.state.counts, cx.me, ownViewers.add(element).size);
    return {};
  },
  read: (_request, cx) => ({ value: sum(cx.state.counts) }),
});

const hyperLogLog = replica(["ranks"], {
  add({ element }, cx) {
    const bits = hash(element);
    raise(cx.state.ranks, `bucket ${bits % BUCKETS}:`, Math.clz32(bits) + 1);
    return {};
  },
  // The figure has few viewers, so it needs only the estimate for small counts: linear counting.
  read(_request, cx) {
    const empty = BUCKETS - Object.keys(cx.state.ranks).length;
    return { value: Math.round(BUCKETS * Math.log(BUCKETS / empty)) };
  },
});

/** Returns the FNV-1a hash of a name. */
function hash(/** @type {string} */ name) {
  return [...name].reduce((bits, letter) => Math.imul(bits ^ letter.charCodeAt(0), 0x01000193) >>> 0, 0x811c9dc5);
}

export const broken = sumOfCounts;
export const fixed = hyperLogLog;
