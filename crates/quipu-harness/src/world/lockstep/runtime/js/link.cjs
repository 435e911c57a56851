// The host's side of the lock-step protocol (docs/internals/lock-step.md): commands, answers, the virtual
// clock and the seeded random numbers. The WASI host and the Node shim share it.
"use strict";

// The Node shim replaces these functions after this module has loaded.
const { readSync, writeSync } = require("node:fs");

/** The wall clock at time zero, in nanoseconds since 1970. */
const EPOCH = 1_700_000_000_000_000_000n;
/** The monotonic clock at time zero, in nanoseconds. Go treats a reading of zero as an error. */
const UPTIME = 1e9;
/** The cost of reading the clock, in nanoseconds. */
const READING = 1000;
const READINGS_PER_STEP_MAX = 5_000_000;
/** A program that polls without waiting sleeps for a millisecond after this many polls. */
const POLLS_PER_MILLISECOND = 20;
const MILLISECOND = 1e6;
const CHUNK_BYTES = 1 << 16;
const LINE_BYTES_MAX = 16 << 20;
const PARTIAL_BYTES_MAX = 1024;
const MEMORY_BYTES_MAX = 512 << 20;
const NO_BYTES = Buffer.alloc(0);
const OUT_OF_MEMORY = `it needs more than ${MEMORY_BYTES_MAX >> 20} MiB of memory`;

/** A seeded generator of random numbers: Chris Doty-Humphrey's SFC32. */
class Random {
  /** @param {bigint} seed */
  constructor(seed) {
    this.state = Uint32Array.of(0, Number(seed & 0xffffffffn), Number(seed >> 32n), 1);
    for (let round = 0; round < 16; round++) this.uint32();
  }

  uint32() {
    const state = this.state;
    const result = (state[0] + state[1] + state[3]++) >>> 0;
    state[0] = state[1] ^ (state[1] >>> 9);
    state[1] = state[2] + (state[2] << 3);
    state[2] = ((state[2] << 21) | (state[2] >>> 11)) + result;
    return result;
  }

  /** Returns a number in [0, 1) with 53 random bits. */
  fraction() {
    return ((this.uint32() >>> 5) * 2 ** 26 + (this.uint32() >>> 6)) / 2 ** 53;
  }

  /** @param {Uint8Array} bytes */
  fill(bytes) {
    for (let index = 0; index < bytes.length; index++) bytes[index] = this.uint32();
  }
}

/** Thrown through the program's stack to end it. */
class Ended {
  /** @param {string} [lastLine] The last line of the answer. Absent if the simulator has sent `stop`. */
  constructor(lastLine) {
    this.lastLine = lastLine;
  }
}

/** The pipes to the simulator. Its strings are Latin-1, so any bytes pass through unchanged. */
class Pipes {
  #buffer = Buffer.alloc(CHUNK_BYTES);
  #received = "";
  #unsent = "";

  /** Returns the next command. Exits if the simulator has closed the pipe. */
  receive() {
    let end = this.#received.indexOf("\n");
    while (end < 0) {
      const count = readSync(0, this.#buffer, 0, CHUNK_BYTES, null);
      if (count === 0) process.exit(0);
      const chunk = this.#buffer.toString("latin1", 0, count);
      if (chunk.includes("\n")) end = this.#received.length + chunk.indexOf("\n");
      this.#received += chunk;
    }
    const command = this.#received.slice(0, end);
    this.#received = this.#received.slice(command.length + 1);
    return command;
  }

  /** @param {string} line */
  send(line) {
    this.#unsent += `${line}\n`;
    if (this.#unsent.length >= CHUNK_BYTES) this.flush();
  }

  flush() {
    while (this.#unsent) this.#unsent = this.#unsent.slice(writeSync(1, this.#unsent, null, "latin1"));
  }
}

/** The input, output, clock and random numbers of the node that the host is running. */
class Link {
  /** The unread bytes of the program's stdin. */
  input = NO_BYTES;
  random = new Random(0n);
  /** The program's time in nanoseconds. Clock readings can move it ahead of the simulator's time. */
  now = 0;
  /** A process id above the range of every kernel, so that a signal to it reaches no other process. */
  pid = 0;
  #pipes = new Pipes();
  #stop;
  #epoch = EPOCH;
  #readings = 0;
  #polls = 0;
  /** The incomplete last line of each stream. */
  #partial = { out: "", log: "" };
  #partialHasGrown = false;

  /** @param {(ended: Ended) => never} stop Ends the program at once. */
  constructor(stop) {
    this.#stop = stop;
  }

  /** Waits for `start`, changes to its directory, and forgets the previous node. */
  start() {
    const command = Buffer.from(this.#pipes.receive(), "latin1").toString();
    const [, seed, time, directory] = /^start (\d+) (\d+) (.+)$/.exec(command) ?? [];
    if (!directory) throw new Error(`expected the lock-step command "start", but received: ${command}`);
    process.chdir(directory);

    this.random = new Random(BigInt(seed));
    this.now = Number(time);
    this.#epoch = EPOCH + BigInt(this.random.uint32() % MILLISECOND);
    this.pid = 5_000_000 + (this.random.uint32() % 5_000_000);
    this.input = NO_BYTES;
    this.#readings = this.#polls = 0;
    this.#partial = { out: "", log: "" };
    this.#partialHasGrown = false;
  }

  /** Reads the monotonic clock, in nanoseconds. */
  monotonic() {
    return UPTIME + this.#read();
  }

  /** Reads the wall clock, in nanoseconds since 1970. */
  wall() {
    return this.#epoch + BigInt(this.#read());
  }

  #read() {
    if (++this.#readings > READINGS_PER_STEP_MAX) {
      this.escape("it reads the clock in an endless loop, and never sleeps or waits for input");
    }
    return (this.now += READING);
  }

  /**
   * Writes to the program's stdout or stderr.
   *
   * @param {"out" | "log"} stream
   * @param {Buffer | string} data
   */
  write(stream, data) {
    // ASCII is its own Latin-1.
    const bytes = typeof data === "string" && Buffer.byteLength(data) > data.length ? Buffer.from(data) : data;
    if (this.#partial[stream].length + bytes.length > LINE_BYTES_MAX) {
      this.escape(`it wrote more than ${LINE_BYTES_MAX >> 20} MiB in one line or one call`);
    }
    const lines = (typeof bytes === "string" ? bytes : bytes.toString("latin1")).split("\n");
    lines[0] = this.#partial[stream] + lines[0];
    this.#partial[stream] = lines.pop() ?? "";
    if (stream === "out") this.#partialHasGrown = this.#partial.out !== "";
    for (const line of lines) this.#pipes.send(`${stream} ${line}`);
  }

  /**
   * Moves bytes of stdin to `target` without waiting, and returns their number.
   *
   * @param {Uint8Array} target
   */
  read(target) {
    const count = this.input.copy(target);
    this.input = this.input.subarray(count);
    return count;
  }

  /** Takes all unread bytes of stdin. */
  readAll() {
    const bytes = this.input;
    this.input = NO_BYTES;
    return bytes;
  }

  /**
   * Ends the answer, and blocks until the next step. That step may come before the deadline and bring no input.
   *
   * @param {number} deadline A time after `now`, or `Infinity`.
   */
  wait(deadline) {
    if (!this.awaitStep(deadline)) this.#stop(new Ended());
  }

  /**
   * Like `wait`, but returns false at the command `stop`, instead of ending the program.
   *
   * @param {number} deadline
   */
  awaitStep(deadline) {
    if (this.#partialHasGrown) this.#pipes.send(`partial ${this.#partial.out.slice(0, PARTIAL_BYTES_MAX)}`);
    this.#partialHasGrown = false;
    this.#pipes.send(deadline <= Number.MAX_SAFE_INTEGER ? `wait ${Math.ceil(deadline)}` : "wait");
    this.#pipes.flush();

    const command = this.#pipes.receive();
    if (command === "stop") return false;
    const space = command.indexOf(" ", "step ".length);
    this.now = Math.max(this.now, Number(command.slice("step ".length, space < 0 ? undefined : space)));
    this.#readings = this.#polls = 0;
    if (space < 0) return true;
    const message = Buffer.from(`${command.slice(space + 1)}\n`, "latin1");
    this.input = this.input.length > 0 ? Buffer.concat([this.input, message]) : message;
    return true;
  }

  /** Counts a poll, and returns its delay in nanoseconds. The delay lets time pass in a polling loop. */
  pollDelay() {
    return ++this.#polls > POLLS_PER_MILLISECOND ? MILLISECOND : 0;
  }

  /**
   * Ends a program that cannot be simulated.
   *
   * @param {string} cause
   * @returns {never}
   */
  escape(cause) {
    return this.#stop(new Ended(`escape ${Buffer.from(cause.replaceAll("\n", " ")).toString("latin1")}`));
  }

  /**
   * Sends the remaining output of a program that has ended.
   *
   * @param {string} [lastLine]
   */
  finish(lastLine) {
    if (this.#partial.log) this.#pipes.send(`log ${this.#partial.log}`);
    this.#partial.log = "";
    if (lastLine) this.#pipes.send(lastLine);
    this.#pipes.flush();
  }
}

module.exports = { Ended, Link, MEMORY_BYTES_MAX, MILLISECOND, OUT_OF_MEMORY };
