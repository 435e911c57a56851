import { quantities } from "../quantities.js";
import { open } from "./open.js";

/** @type {import("../../apps.d.ts").Shop} */
export async function shop(url, show) {
  const doc = open(url, "shop", show);
  const [lines, likes] = [doc.getList("lines"), doc.getCounter("likes")];
  return {
    add: (product, count) => (lines.push({ product, count }), doc.commit()),
    remove: (product) => {
      for (let i = lines.length; i--;) if (lines.get(i).product === product) lines.delete(i, 1);
      doc.commit();
    },
    like: () => (likes.increment(1), doc.commit()),
    value: () => ({ cart: quantities(lines.toArray()), likes: likes.value }),
  };
}
