// A G-Counter. The fixed node holds a read back until its counts include the client's token.

import { increase, replica, sum } from "../figures.js";

/** @param {{ waits: boolean }} settings */
const counter = ({ waits }) => replica(["counts"], {
  add({ delta }, cx) {
    increase(cx.state.counts, cx.me, delta);
    return {};
  },
  async read({ token = {} }, cx) {
    const isBehind = () => Object.keys(token).some((name) => (cx.state.counts[name] ?? 0) < token[name]);
    while (waits && isBehind()) await cx.sleep(10);
    return { value: sum(cx.state.counts) };
  },
});

export const broken = counter({ waits: false });
export const fixed = counter({ waits: true });
