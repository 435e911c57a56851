// A G-Counter that forgets its counts when it stops. The fixed node counts under a new ID after each start.

import { increase, replica, sum } from "../figures.js";

/**
 * @param {(cx: any) => string} chooseId
 * @returns {import("../figures.js").Node}
 */
function counter(chooseId) {
  let id = "";
  const serve = replica(["counts"], {
    add({ delta }, cx) {
      increase(cx.state.counts, id, delta);
      return {};
    },
    read: (_request, cx) => ({ value: sum(cx.state.counts) }),
  });

  return (event, cx) => {
    if (event.type === "start") id = chooseId(cx);
    return serve(event, cx);
  };
}

export const broken = counter((cx) => cx.me);
export const fixed = counter((cx) => `${cx.me}@${Math.round(cx.now)}`);
