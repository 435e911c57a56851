import { Counter } from "@automerge/automerge-repo";
import { quantities } from "../quantities.js";
import { open } from "./open.js";

/** @type {import("../../apps.d.ts").Shop} */
export async function shop(url, show) {
  const handle = await open(url, { lines: [], likes: new Counter(0) }, show);
  return {
    add: (product, count) => handle.change((/** @type {any} */ doc) => doc.lines.push({ product, count })),
    remove: (product) =>
      handle.change((/** @type {any} */ { lines }) => {
        for (let i = lines.length; i--;) if (lines[i].product === product) lines.splice(i, 1);
      }),
    like: () => handle.change((/** @type {any} */ doc) => doc.likes.increment(1)),
    value: () => ({ cart: quantities(handle.doc().lines), likes: handle.doc().likes.value }),
  };
}
