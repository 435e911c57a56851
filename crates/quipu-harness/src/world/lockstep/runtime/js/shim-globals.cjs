// Replaces Node's clocks and sources of randomness, and reports the calls that would leave the simulation.
"use strict";

const crypto = require("node:crypto");
const os = require("node:os");
const { performance } = require("node:perf_hooks");
const { MILLISECOND } = require("./link.cjs");

/** @typedef {import("./link.cjs").Link} Link */

/** The readings of the monotonic clock and the wall clock at the start of the node. */
let started = 0;
let timeOrigin = 0;

/** @param {Link} link */
function startClocks(link) {
  started = link.monotonic();
  timeOrigin = Number(link.wall()) / MILLISECOND;
}

/** @param {Link} link */
function replaceClocks(link) {
  const now = () => Number(link.wall() / BigInt(MILLISECOND));
  Date.now = now;
  globalThis.Date = Date.prototype.constructor = new Proxy(Date, {
    apply: (RealDate) => new RealDate(now()).toString(),
    construct: (RealDate, values, target) => Reflect.construct(RealDate, values.length ? values : [now()], target),
  });
  Object.defineProperties(performance, {
    now: { value: () => (link.monotonic() - started) / MILLISECOND, writable: true },
    timeOrigin: { get: () => timeOrigin },
  });
  /** @type {(since?: [number, number]) => [number, number]} */
  const hrtime = ([seconds, nanoseconds] = [0, 0]) => {
    const elapsed = link.monotonic() - seconds * 1e9 - nanoseconds;
    return [Math.floor(elapsed / 1e9), elapsed % 1e9];
  };
  process.hrtime = Object.assign(hrtime, { bigint: () => BigInt(link.monotonic()) });
  process.uptime = () => (link.monotonic() - started) / 1e9;
}

/** @param {Link} link */
function replaceRandomness(link) {
  /** @type {(target: ArrayBuffer | NodeJS.ArrayBufferView, offset?: number, size?: number) => any} */
  const fill = (target, offset = 0, size = undefined) => {
    const view = ArrayBuffer.isView(target) ? target : new Uint8Array(target);
    const width = "BYTES_PER_ELEMENT" in view ? view.BYTES_PER_ELEMENT : 1;
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength).subarray(offset * width);
    link.random.fill(bytes.subarray(0, size === undefined ? undefined : size * width));
    return target;
  };
  const randomUUID = () => formatUuid(fill(Buffer.alloc(16)), 4);
  const randomUUIDv7 = () => {
    const bytes = fill(Buffer.alloc(16));
    bytes.writeUIntBE(Number(link.wall() / BigInt(MILLISECOND)), 0, 6);
    return formatUuid(bytes, 7);
  };
  /** @type {(first: number, second?: number) => number} */
  const randomInt = (first, second) => {
    const [min, max] = second === undefined ? [0, first] : [first, second];
    if (!(min < max)) throw new RangeError('The value of "max" must be greater than the value of "min"');
    return min + Math.floor(link.random.fraction() * (max - min));
  };

  Math.random = () => link.random.fraction();
  Object.assign(crypto, {
    randomBytes: withCallback((size) => fill(Buffer.alloc(size))),
    randomFill: withCallback(fill),
    randomFillSync: fill,
    randomInt: withCallback(randomInt),
    randomUUID,
  });
  if ("randomUUIDv7" in crypto) Object.assign(crypto, { randomUUIDv7 });
  Object.assign(crypto.webcrypto, { getRandomValues: fill, randomUUID });

  // Programs use the process id as a source of unique ids.
  const { kill, pid: realPid } = process;
  Object.defineProperty(process, "pid", { get: () => link.pid });
  process.kill = (target, signal) => kill(target === link.pid ? realPid : target, signal);

  // The simulator pins some runs to one core, which must not show.
  Object.assign(os, { availableParallelism: () => os.cpus().length });
}

/**
 * Sets the version and the variant in 16 bytes, and formats them as a UUID.
 *
 * @param {Buffer} bytes
 * @param {number} version
 */
function formatUuid(bytes, version) {
  bytes[6] = (bytes[6] & 0x0f) | (version << 4);
  bytes[8] = (bytes[8] & 0x3f) | 0x80;
  return bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/**
 * Gives a function an optional last parameter: a callback that receives the result.
 *
 * @param {(...values: any[]) => unknown} compute
 */
function withCallback(compute) {
  return (/** @type {any[]} */ ...values) => {
    if (typeof values.at(-1) !== "function") return compute(...values);
    const done = values.pop();
    return process.nextTick(done, null, compute(...values));
  };
}

/** @param {Link} link */
function reportEscapes(link) {
  const net = require("node:net");
  const dns = require("node:dns");
  const childProcess = ["exec", "execFile", "execFileSync", "execSync", "fork", "spawn", "spawnSync"];
  /** @type {[action: string, prefix: string, owner: object, names: string[]][]} */
  const escapes = [
    ["opened a socket", "net.Socket.", net.Socket.prototype, ["connect"]],
    ["opened a socket", "net.Server.", net.Server.prototype, ["listen"]],
    ["opened a socket", "dgram.", require("node:dgram"), ["createSocket"]],
    ["opened a socket", "", globalThis, ["fetch"]],
    ["looked up a host name", "dns.", dns, ["lookup", "resolve"]],
    ["looked up a host name", "dns.promises.", dns.promises, ["lookup", "resolve"]],
    ["started a child process", "child_process.", require("node:child_process"), childProcess],
    ["started a worker thread", "worker_threads.", require("node:worker_threads"), ["Worker"]],
    ["watches files in real time", "fs.", require("node:fs"), ["watch", "watchFile"]],
  ];
  for (const [action, prefix, owner, names] of escapes) {
    for (const name of names) {
      // An arrow function could not be called with `new`.
      Reflect.set(owner, name, function () {
        link.escape(`it ${action} (${prefix}${name})`);
      });
    }
  }
}

module.exports = { replaceClocks, replaceRandomness, reportEscapes, startClocks };
