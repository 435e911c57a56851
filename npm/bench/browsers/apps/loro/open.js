import { LoroAdaptor } from "loro-adaptors/loro";
import { LoroDoc } from "loro-crdt";
import { LoroWebsocketClient } from "loro-websocket";

/**
 * Opens a document. These packages have no storage, so a snapshot is kept in `localStorage`.
 *
 * @param {string} url
 * @param {string} roomId
 * @param {() => void} show
 */
export function open(url, roomId, show) {
  const [doc, saved] = [new LoroDoc(), localStorage.getItem(roomId)];
  if (saved) doc.import(Uint8Array.from(JSON.parse(saved)));
  doc.subscribe(show);
  doc.subscribe(() =>
    setTimeout(() => localStorage.setItem(roomId, `[${doc.export({ mode: "snapshot" })}]`)),
  );
  const client = new LoroWebsocketClient({ url });
  client.waitConnected().then(() => client.join({ roomId, crdtAdaptor: new LoroAdaptor(doc) }));
  return doc;
}
