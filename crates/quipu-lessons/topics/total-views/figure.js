// Views in two buckets of time, each a G-Counter. The fixed node counts each report once, at the time of its view.

import { increase, replica, sum } from "../figures.js";

const SECOND_BUCKET_MS = 500;

const reported = new Set();

/** @param {{ usesEvents: boolean }} settings */
const views = ({ usesEvents }) => replica(["A", "B"], {
  add({ element, happened }, cx) {
    if (usesEvents && reported.has(element)) return {};
    reported.add(element);

    const time = usesEvents ? happened : cx.now;
    increase(time < SECOND_BUCKET_MS ? cx.state.A : cx.state.B, cx.me, 1);
    return {};
  },
  read: (_request, cx) => ({ lines: { A: sum(cx.state.A), B: sum(cx.state.B) } }),
});

export const broken = views({ usesEvents: false });
export const fixed = views({ usesEvents: true });
