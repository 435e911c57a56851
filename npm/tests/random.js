/** A small seeded generator, so that a failure can be repeated. */
export function generator(seed) {
  return (below) => {
    seed = (Math.imul(seed ^ (seed >>> 15), seed | 1) + 0x6d2b79f5) | 0;
    return ((seed ^ (seed >>> 13)) >>> 0) % below;
  };
}
