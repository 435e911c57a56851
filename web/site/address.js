// @ts-check
// The address of a page: its path after `#`, and the compressed content of a link, such as code and a seed.
//
// Links are stored data, so a field of `Shared` never changes its meaning.

/** @typedef {import("./types.d.ts").Shared} Shared */

/** The largest content of a link, in bytes. A few kilobytes of text could unpack to gigabytes. */
const LARGEST = 1_000_000;

/**
 * Splits the part of an address after `#`.
 * @param {string} hash
 */
export function parse(hash) {
  const [path, query = ""] = hash.replace(/^#?\/?/, "").split("?");
  return { path: path.split("/").map(decoded), run: new URLSearchParams(query).get("run") };
}

/** @param {string} text */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/**
 * Returns the part of an address after and with `#`.
 * @param {string} path
 * @param {Shared} shared
 */
export async function address(path, shared) {
  return `#/${path}?run=${await pack(shared)}`;
}

/**
 * Compresses the content of a link.
 * @param {Shared} shared
 */
export async function pack(shared) {
  const bytes = await through(new TextEncoder().encode(JSON.stringify(shared)), new CompressionStream("deflate-raw"));
  const text = Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
  return btoa(text).replace(/\+/g, "-").replace(/\//g, "_").replace(/=+$/, "");
}

/**
 * Reads the content of a link.
 * @param {string} text
 * @returns {Promise<Shared>}
 * @throws {Error} if the link is damaged
 */
export async function unpack(text) {
  try {
    const packed = atob(text.replace(/-/g, "+").replace(/_/g, "/"));
    const bytes = await through(Uint8Array.from(packed, (letter) => letter.charCodeAt(0)), new DecompressionStream("deflate-raw"));
    return checked(JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes)));
  } catch (error) {
    throw new Error("This link is damaged, so its code cannot be shown. Copy the whole link again.", { cause: error });
  }
}

/**
 * @param {Uint8Array} bytes
 * @param {CompressionStream | DecompressionStream} stream
 */
async function through(bytes, stream) {
  const reader = new Blob([/** @type {BlobPart} */ (bytes)]).stream().pipeThrough(stream).getReader();
  const parts = [];
  let length = 0;
  for (;;) {
    const { done, value } = await reader.read();
    if (done) break;
    length += value.length;
    if (length > LARGEST) {
      await reader.cancel();
      throw new Error("too large");
    }
    parts.push(value);
  }
  const all = new Uint8Array(length);
  parts.reduce((at, part) => (all.set(part, at), at + part.length), 0);
  return all;
}

/** The type of each field. */
const FIELDS = {
  language: ["javascript", "python"], version: ["start", "solution", "own"],
  source: "string", task: "string", check: "boolean",
  seed: "number", nodeCount: "number", latency: "number", until: "number", time: "number",
};

/**
 * Takes the known fields of a link, and refuses values of another type.
 * @param {any} content
 * @returns {Shared}
 */
function checked(content) {
  /** @type {Record<string, any>} */
  const shared = {};
  for (const [name, kind] of Object.entries(FIELDS)) {
    const value = content[name];
    if (value === undefined) continue;
    const isGood = Array.isArray(kind) ? kind.includes(value) : typeof value === kind && (kind !== "number" || value >= 0);
    if (!isGood) throw new TypeError(name);
    shared[name] = value;
  }
  for (const [name, isGood] of Object.entries({ actions: isAction, moves: isMove })) {
    if (content[name] === undefined) continue;
    if (!Array.isArray(content[name]) || !content[name].every(isGood)) throw new TypeError(name);
    shared[name] = content[name];
  }
  return shared;
}

/** True for a request or a fault of a cluster.
 * @param {any} action
 */
function isAction(action) {
  const { at, node, request, cut, heal, kill, restart } = action ?? {};
  const isLink = (/** @type {any} */ link) => Array.isArray(link) && link.length === 2 && link.every((end) => typeof end === "string");
  const isRequest = typeof node === "string" && typeof request?.type === "string";
  return at >= 0 && (isRequest || isLink(cut ?? heal) || typeof (kill ?? restart) === "string");
}

/** True for a move of a reader who is the network.
 * @param {any} move
 */
function isMove(move) {
  const { kind, node, request, id } = move ?? {};
  if (kind === "request") return typeof node === "string" && typeof request?.type === "string";
  if (["timer", "restart"].includes(kind)) return typeof node === "string";
  return kind === "settle" || (["deliver", "repeat", "drop", "stale"].includes(kind) && typeof id === "string");
}

/** @type {{ path: string, shared: Shared, timer: ReturnType<typeof setTimeout> } | null} */
let pending = null;

/**
 * Puts what is shown into the address, without a new page. Several calls in a row change it once.
 * @param {string} path
 * @param {Shared | null} shared null removes it
 */
export function showInAddress(path, shared) {
  if (pending) clearTimeout(pending.timer);
  pending = null;
  if (!isAt(path)) return;
  if (!shared) return replace(`#/${path}`);
  const timer = setTimeout(async () => {
    const text = await address(path, shared);
    if (pending?.timer === timer && isAt(path)) replace(text);
  }, 200);
  pending = { path, shared, timer };
}

const isAt = (/** @type {string} */ path) => parse(location.hash).path.join("/") === path;

/** @param {string} hash */
function replace(hash) {
  if (location.hash === hash) return;
  try {
    history.replaceState(null, "", hash);
  } catch {
    // Browsers limit how often this may be called. The buttons for sharing work without it.
  }
}
