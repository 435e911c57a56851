// Runs a Node program in virtual time. Node preloads this file through `--require`.
//
// The shim replaces the standard streams and the timers, so Node's own event loop runs empty whenever the
// program waits. Node then emits `beforeExit`, and the shim delivers the next event instead of exiting.
"use strict";

const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");
const { Readable, Writable } = require("node:stream");
const { setFlagsFromString } = require("node:v8");
const { Link, MEMORY_BYTES_MAX, MILLISECOND, OUT_OF_MEMORY } = require("./link.cjs");
const { replaceClocks, replaceRandomness, reportEscapes, startClocks } = require("./shim-globals.cjs");
const { Program } = require("./shim-reuse.cjs");
const { Timers } = require("./shim-timers.cjs");

/** The interval of memory checks, in events. V8 limits only its heap, which excludes buffers. */
const EVENTS_PER_MEMORY_CHECK = 64;
/** @type {Map<unknown, number>} */
const STANDARD_PATHS = new Map([["/dev/stdin", 0], ["/dev/stdout", 1], ["/dev/stderr", 2]]);

const realSetImmediate = setImmediate;
const link = new Link(({ lastLine }) => {
  link.finish(lastLine);
  return exitSilently();
});
const timers = new Timers(link);
let stdin = inputStream();
/** @type {(Readable | Writable)[]} The standard streams of the current node, by descriptor. */
let streams = [];
/**
 * Calls of `fs.read` on stdin that wait for input.
 *
 * @type {(() => void)[]}
 */
const pendingReads = [];
let events = 0;

/**
 * Returns the descriptor of a standard stream, given as a number or a path.
 *
 * @param {unknown} file
 */
function standardFd(file) {
  return file === 0 || file === 1 || file === 2 ? file : STANDARD_PATHS.get(file);
}

/**
 * Writes to stdout or stderr. Takes the arguments of `fs.writeSync`.
 *
 * @param {number} fd
 * @param {string | NodeJS.ArrayBufferView} data
 * @param {unknown[]} range
 */
function write(fd, data, ...range) {
  const bytes = typeof data === "string" ? Buffer.from(data) : slice(data, range);
  link.write(fd === 1 ? "out" : "log", bytes);
  return bytes.length;
}

/**
 * Returns the part of a buffer that the arguments of `fs.readSync` or `fs.writeSync` select.
 *
 * @param {NodeJS.ArrayBufferView} view
 * @param {any[]} range An offset and a length, or an object with both.
 */
function slice(view, [first, second]) {
  const { offset, length } = typeof first === "object" && first ? first : { offset: first, length: second };
  const bytes = Buffer.from(view.buffer, view.byteOffset, view.byteLength).subarray(offset ?? 0);
  return bytes.subarray(0, length ?? undefined);
}

function inputStream() {
  const stream = new Readable({ read() {} });
  return Object.assign(stream, { fd: 0, ref: () => stream, unref: () => stream });
}

/** @param {number} fd */
function outputStream(fd) {
  const stream = new Writable({
    write(chunk, _encoding, done) {
      write(fd, chunk);
      done();
    },
  });
  /** @type {(...values: any[]) => boolean} A plain string skips the stream's queue, which is always empty. */
  const writeDirectly = (...values) => {
    const isPlain = values.length === 1 && typeof values[0] === "string" && stream.writable && !stream.writableCorked;
    if (!isPlain) return Reflect.apply(Writable.prototype.write, stream, values);
    link.write(fd === 1 ? "out" : "log", values[0]);
    return true;
  };
  return Object.assign(stream, { fd, write: writeDirectly });
}

function replaceStreams() {
  ["stdin", "stdout", "stderr"].forEach((name, fd) => {
    const get = () => streams[fd];
    Object.defineProperty(process, name, { get, configurable: false, enumerable: true });
    // The console would keep the streams of the first node.
    if (fd > 0) Object.defineProperty(console, `_${name}`, { get, set: undefined, configurable: false });
  });
  /** @type {Record<string, (fd: number, ...rest: any[]) => unknown>} */
  const replacements = {
    openSync: (fd) => fd,
    closeSync() {},
    createReadStream: (fd) => streams[fd],
    createWriteStream: (fd) => streams[fd],
    writeSync: write,
    writeFileSync: (fd, data) => void write(fd, data),
    appendFileSync: (fd, data) => void write(fd, data),
    write(fd, data, ...rest) {
      const done = rest.pop();
      process.nextTick(done, null, write(fd, data, ...rest), data);
    },
    readSync(_fd, buffer, ...range) {
      while (link.input.length === 0) link.wait(Infinity);
      return link.read(slice(buffer, range));
    },
    read(_fd, buffer, ...rest) {
      const done = rest.pop();
      pendingReads.push(() => done(null, link.read(slice(buffer, rest)), buffer));
    },
    readFileSync: () => link.escape("it reads stdin to its end (fs.readFileSync), but stdin stays open"),
  };
  for (const [name, replacement] of Object.entries(replacements)) {
    // A proxy keeps the properties that `util.promisify` reads.
    const proxy = new Proxy(Reflect.get(fs, name), {
      apply(original, self, [file, ...rest]) {
        const fd = standardFd(name.endsWith("Stream") ? (rest[0]?.fd ?? file) : file);
        return fd === undefined ? original.call(self, file, ...rest) : replacement(fd, ...rest);
      },
    });
    Reflect.set(fs, name, proxy);
  }
}

/** Makes `Atomics.wait`, the usual synchronous sleep, wait in virtual time. No other thread can notify it. */
function replaceSleep() {
  Atomics.wait = new Proxy(Atomics.wait, {
    apply(original, self, [array, index, value, timeout = Infinity]) {
      const result = Reflect.apply(original, self, [array, index, value, 0]);
      const deadline = link.now + timeout * MILLISECOND;
      while (result === "timed-out" && link.now < deadline) link.wait(deadline);
      return result;
    },
  });
}

function isReading() {
  const listens = stdin.readableFlowing || stdin.listenerCount("readable") > 0;
  return pendingReads.length > 0 || (listens && !stdin.destroyed);
}

/** Waits for the next timer or input, and passes it to the program. */
function deliverEvent() {
  if (++events % EVENTS_PER_MEMORY_CHECK === 0 && process.memoryUsage().arrayBuffers > MEMORY_BYTES_MAX) {
    link.escape(OUT_OF_MEMORY);
  }
  const hasInput = () => link.input.length > 0 && isReading();
  while (timers.nextDeadline() > link.now && !hasInput()) {
    if (!link.awaitStep(timers.nextDeadline())) return replaceNode();
  }
  const timerIsDue = timers.nextDeadline() <= link.now;
  // Either order can happen in real time.
  if (timerIsDue && (!hasInput() || link.random.fraction() < 0.5)) return timers.fireNext();
  const read = pendingReads.shift();
  if (read) return read();
  stdin.push(link.readAll());
}

/** Waits for `start`, and gives the node its own streams, timers and clocks. */
function startNode() {
  link.start();
  stdin = inputStream();
  streams = [stdin, outputStream(1), outputStream(2)];
  pendingReads.length = events = 0;
  timers.reset();
  startClocks(link);
}

/** Answers `stop`, and runs the next node. The event loop is empty, so no code of the stopped node can run again. */
function replaceNode() {
  if (!program.unload()) exitSilently();
  link.finish("exit 0");
  startNode();
  program.runAgain();
}

/**
 * Ends the process without running the program's handlers.
 *
 * @returns {never}
 */
function exitSilently() {
  process.removeAllListeners("exit");
  return process.exit(1);
}

function driveEventLoop() {
  const emit = process.emit;
  /** @type {(event: string, ...values: unknown[]) => boolean} */
  const intercept = (event, ...values) => {
    if (event === "beforeExit" && (isReading() || timers.keepAlive())) return Boolean(realSetImmediate(deliverEvent));
    try {
      return Reflect.apply(emit, process, [event, ...values]);
    } finally {
      // The simulator takes the status from the process.
      if (event === "exit") link.finish();
    }
  };
  Object.assign(process, { emit: intercept });
}

// Runs are short, so the optimizer pays off only for the hottest functions. Later versions have a cheaper one.
if (parseInt(process.versions.node) <= 20) setFlagsFromString("--interrupt-budget=2000000");

startNode();
replaceStreams();
replaceSleep();
timers.install();
replaceClocks(link);
replaceRandomness(link);
reportEscapes(link);
syncBuiltinESMExports();
driveEventLoop();
const program = new Program();
