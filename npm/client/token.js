// The entry `quipu-crdt/token`, for the application's server. `token.d.ts` documents it.
import { createHmac } from "node:crypto";

/** @import * as api from "./token.d.ts" */

const MIN_SECRET_BYTES = 32;

/** @type {typeof api.sign} */
export function sign(secret, { user, read = [], write = [], seconds = 3600, ...unknown }) {
  if (typeof secret !== "string" || Buffer.byteLength(secret) < MIN_SECRET_BYTES) {
    throw new TypeError(`secret must be a string of at least ${MIN_SECRET_BYTES} bytes`);
  }
  const [name] = Object.keys(unknown);
  if (name) throw new TypeError(`unknown field ${name}; a grant has user, read, write and seconds`);
  if (![read, write].every((list) => Array.isArray(list) && list.every((key) => typeof key === "string"))) {
    throw new TypeError('read and write must be arrays of key patterns, such as ["likes:*"]');
  }
  if (user !== undefined && typeof user !== "string") throw new TypeError("user must be a string");
  if (!Number.isSafeInteger(seconds) || seconds <= 0)
    throw new TypeError("seconds must be a positive integer");
  const claims = { sub: user, exp: Math.ceil(Date.now() / 1000) + seconds, read, write };
  const parts = [{ alg: "HS256", typ: "JWT" }, claims];
  const content = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${content}.${createHmac("sha256", secret).update(content).digest("base64url")}`;
}

/** @type {typeof api.literal} */
export function literal(text) {
  if (typeof text !== "string") throw new TypeError(`text must be a string, not ${typeof text}`);
  return text.replace(/[*?[\]\\]/g, "\\$&");
}
