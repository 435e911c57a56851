import { readFile, writeFile } from "node:fs/promises";
import { SimpleServer } from "loro-websocket/server";

const path = (/** @type {string} */ room) => `${process.env.DATA}/${encodeURIComponent(room)}`;
const onLoadDocument = (/** @type {string} */ room) => readFile(path(room)).catch(() => null);
/** @type {(room: string, type: unknown, bytes: Uint8Array) => Promise<void>} */
const onSaveDocument = (room, _, bytes) => writeFile(path(room), bytes);
await new SimpleServer({
  host: "127.0.0.1",
  port: Number(process.env.PORT),
  onLoadDocument,
  onSaveDocument,
}).start();
