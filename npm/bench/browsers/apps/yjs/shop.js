import { IndexeddbPersistence } from "y-indexeddb";
import { WebsocketProvider } from "y-websocket";
import * as Y from "yjs";
import { quantities } from "../quantities.js";

/** @type {import("../../apps.d.ts").Shop} */
export async function shop(url, show) {
  const doc = new Y.Doc();
  // Yjs has no counter, so each client has a number.
  const [lines, likes, me] = [doc.getArray("lines"), doc.getMap("likes"), String(doc.clientID)];
  await new IndexeddbPersistence("shop", doc).whenSynced;
  new WebsocketProvider(url, "shop", doc);
  doc.on("update", show);
  return {
    add: (product, count) => lines.push([{ product, count }]),
    remove: (product) => {
      for (let i = lines.length; i--;) if (lines.get(i).product === product) lines.delete(i);
    },
    like: () => likes.set(me, (likes.get(me) ?? 0) + 1),
    value: () => ({
      cart: quantities(lines.toArray()),
      likes: [...likes.values()].reduce((a, b) => a + b, 0),
    }),
  };
}
