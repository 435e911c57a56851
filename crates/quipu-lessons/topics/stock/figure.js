// A stock as a PN-Counter. The broken node sells what it sees. The fixed one sells only what it has added itself.

import { increase, replica, sum } from "../figures.js";

/** @type {(cx: any) => number} */
const visible = ({ state }) => sum(state.added) - sum(state.sold);

/** @type {(cx: any) => number} */
const rights = ({ state, me }) => (state.added[me] ?? 0) - (state.sold[me] ?? 0);

/** @param {(cx: any) => number} available */
const stock = (available) => replica(["added", "sold"], {
  add({ delta }, cx) {
    if (delta < 0 && available(cx) < -delta) return { type: "error", code: 22, text: "sold out here" };
    increase(delta < 0 ? cx.state.sold : cx.state.added, cx.me, Math.abs(delta));
    return {};
  },
  read: (_request, cx) => ({ value: visible(cx) }),
});

export const broken = stock(visible);
export const fixed = stock(rights);
