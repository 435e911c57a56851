// A host for WASI preview 1 in virtual time. Usage: node wasi.cjs MODULE [ARGUMENT...]
//
// A call that waits blocks on the pipe to the simulator, so the module needs no suspension. The command `stop`
// unwinds its stack with an exception. The next instance reuses the compiled code.
"use strict";

const { readFileSync } = require("node:fs");
const { setFlagsFromString } = require("node:v8");
const { Ended, Link, MEMORY_BYTES_MAX, OUT_OF_MEMORY } = require("./link.cjs");
const { Errno, Files, Memory } = require("./wasi-files.cjs");

const CLOCK_REALTIME = 0;
const FLAG_NONBLOCK = 4;
const Event = { CLOCK: 0, READ: 1 };
const SUBSCRIPTION_BYTES = 48;
const EVENT_BYTES = 32;
/** Variables that describe the user's shell and not the program. */
const SESSION_VARIABLES = /^(_|CI|GOROOT|HOME|HOSTNAME|LANG|LOGNAME|(OLD)?PWD|PATH|SHELL|SHLVL|TERM|TMPDIR|USER)$/;
const YIELDS_MAX = 1_000_000;
/** The exit status of a native program that aborts. */
const STATUS_TRAP = 134;

/** @typedef {{ userData: bigint, type: number, isStdin: boolean, deadline: number }} Subscription */

/** The system calls on arguments, clocks, randomness and the standard streams. `Files` has the others. */
class System {
  #link;
  #memory;
  #files;
  #arguments;
  #nonblocking;
  #yields = 0;

  /**
   * @param {Link} link
   * @param {Memory} memory
   * @param {Files} files
   * @param {boolean} nonblocking The initial mode of stdin.
   */
  constructor(link, memory, files, nonblocking) {
    this.#link = link;
    this.#memory = memory;
    this.#files = files;
    this.#nonblocking = nonblocking;
    this.#arguments = ["node", ...process.argv.slice(3)];
  }

  /** @param {number} count @param {number} size */
  args_sizes_get(count, size) {
    this.#memory.putSizes(this.#arguments, count, size);
  }

  /** @param {number} pointers @param {number} text */
  args_get(pointers, text) {
    this.#memory.putStrings(this.#arguments, pointers, text);
  }

  /** @param {number} count @param {number} size */
  environ_sizes_get(count, size) {
    this.#memory.putSizes(environment, count, size);
  }

  /** @param {number} pointers @param {number} text */
  environ_get(pointers, text) {
    this.#memory.putStrings(environment, pointers, text);
  }

  /** @param {number} _clock @param {number} result */
  clock_res_get(_clock, result) {
    this.#memory.view().setBigUint64(result, 1n, true);
  }

  /** @param {number} clock @param {bigint} _precision @param {number} result */
  clock_time_get(clock, _precision, result) {
    this.#memory.view().setBigUint64(result, this.#readClock(clock), true);
  }

  /** @param {number} clock */
  #readClock(clock) {
    return clock === CLOCK_REALTIME ? this.#link.wall() : BigInt(this.#link.monotonic());
  }

  /** @param {number} start @param {number} length */
  random_get(start, length) {
    this.#link.random.fill(this.#memory.bytes(start, length));
  }

  sched_yield() {
    if (++this.#yields > YIELDS_MAX) this.#link.escape("it yields in an endless loop (sched_yield)");
  }

  /** @param {number} status */
  proc_exit(status) {
    throw new Ended(`exit ${status & 0xff}`);
  }

  /** @param {number} fd @param {number} result */
  fd_fdstat_get(fd, result) {
    this.#files.fd_fdstat_get(fd, result);
    if (fd === 0 && this.#nonblocking) this.#memory.view().setUint16(result + 2, FLAG_NONBLOCK, true);
  }

  /** @param {number} fd @param {number} flags */
  fd_fdstat_set_flags(fd, flags) {
    if (fd === 0) this.#nonblocking = (flags & FLAG_NONBLOCK) !== 0;
  }

  /** @param {number} fd @param {number} vectors @param {number} count @param {number} result */
  fd_read(fd, vectors, count, result) {
    if (fd !== 0) return this.#files.fd_read(fd, vectors, count, result);
    const link = this.#link;
    if (this.#nonblocking && link.input.length === 0) {
      this.#delayPoll();
      return Errno.EAGAIN;
    }
    while (link.input.length === 0) this.#wait(Infinity);
    return this.#memory.transfer(vectors, count, result, (bytes) => link.read(bytes));
  }

  /** @param {number} fd @param {number} vectors @param {number} count @param {number} result */
  fd_write(fd, vectors, count, result) {
    if (fd !== 1 && fd !== 2) return this.#files.fd_write(fd, vectors, count, result);
    return this.#memory.transfer(vectors, count, result, (bytes) => {
      this.#link.write(fd === 1 ? "out" : "log", bytes);
      return bytes.length;
    });
  }

  /** @param {number} subscriptions @param {number} events @param {number} count @param {number} result */
  poll_oneoff(subscriptions, events, count, result) {
    if (count === 0) return Errno.EINVAL;
    const link = this.#link;
    const view = this.#memory.view();
    /** @type {Subscription[]} */
    const waits = [];
    for (let index = 0; index < count; index++) {
      waits.push(this.#subscription(subscriptions + index * SUBSCRIPTION_BYTES));
    }
    const deadline = waits.reduce((earliest, wait) => Math.min(earliest, wait.deadline), Infinity);
    const hasInput = () => link.input.length > 0 && waits.some((wait) => wait.isStdin);
    if (deadline <= link.now && !hasInput()) this.#delayPoll();
    while (deadline > link.now && !hasInput()) this.#wait(deadline);

    const ready = waits.filter((wait) => (wait.isStdin ? hasInput() : wait.deadline <= link.now));
    ready.forEach(({ userData, type, isStdin }, index) => {
      const event = events + index * EVENT_BYTES;
      view.setBigUint64(event, userData, true);
      view.setUint16(event + 8, 0, true);
      view.setUint8(event + 10, type);
      view.setBigUint64(event + 16, BigInt(isStdin ? link.input.length : 0), true);
      view.setUint16(event + 24, 0, true);
    });
    view.setUint32(result, ready.length, true);
    return Errno.SUCCESS;
  }

  /**
   * Decodes a subscription. Every descriptor except stdin is always ready.
   *
   * @param {number} start
   */
  #subscription(start) {
    const view = this.#memory.view();
    const type = view.getUint8(start + 8);
    const clockOrFd = view.getUint32(start + 16, true);
    const isStdin = type === Event.READ && clockOrFd === 0;
    let deadline = isStdin ? Infinity : 0;
    if (type === Event.CLOCK) {
      const isAbsolute = (view.getUint16(start + 40, true) & 1) !== 0;
      const timeout = view.getBigUint64(start + 24, true) - (isAbsolute ? this.#readClock(clockOrFd) : 0n);
      deadline = this.#link.now + Number(timeout);
    }
    return { userData: view.getBigUint64(start, true), type, isStdin, deadline };
  }

  #delayPoll() {
    const delay = this.#link.pollDelay();
    if (delay > 0) this.#wait(this.#link.now + delay);
  }

  /** @param {number} deadline */
  #wait(deadline) {
    this.#yields = 0;
    this.#link.wait(deadline);
  }
}

/**
 * Returns the program's environment: the user's variables whose names occur in the module.
 *
 * Any other variable would shift the program's heap, and with it the garbage collections. A seed would then
 * give another run in another shell. Go's `user.Current` fails without `USER`.
 *
 * @param {Buffer} bytes The module.
 */
function environmentOf(bytes) {
  const names = Object.keys(process.env).filter((name) => !SESSION_VARIABLES.test(name) && bytes.includes(name));
  return [...names.sort().map((name) => `${name}=${process.env[name]}`), "HOME=/", "PWD=/", "USER=node"];
}

/**
 * Returns the implementation of one imported function.
 *
 * @param {WebAssembly.ModuleImportDescriptor} descriptor
 * @param {Link} link
 * @param {object[]} providers Objects whose methods are system calls. The first match is used.
 * @returns {Function}
 */
function resolve({ module, name, kind }, link, providers) {
  if (kind === "memory") link.escape("it imports its memory, as modules with threads do");
  if (kind !== "function") link.escape(`it imports the ${kind} ${module}.${name}, which WASI does not provide`);
  // Quipu's patches of Go's standard library import these three.
  if (module === "quipu" && name === "getpid") return () => link.pid;
  if (module === "quipu" && name === "socket") return () => link.escape("it opened a socket (package net)");
  if (module === "quipu" && name === "spawn") return () => link.escape("it started a child process (os/exec)");
  if (module !== "wasi_snapshot_preview1") {
    return () => link.escape(`it called ${module}.${name}, which is not part of WASI preview 1`);
  }
  if (name.startsWith("sock_")) return () => link.escape(`it used a socket (${name})`);
  const provider = providers.find((candidate) => name in candidate);
  if (!provider) return () => Errno.ENOSYS;
  const call = Reflect.get(provider, name).bind(provider);
  return (/** @type {unknown[]} */ ...values) => {
    try {
      return call(...values) ?? Errno.SUCCESS;
    } catch (error) {
      return Errno.of(error);
    }
  };
}

/**
 * Runs one instance from `start` to its end.
 *
 * @param {() => WebAssembly.Module} compile
 * @param {Link} link
 */
function runInstance(compile, link) {
  link.start();
  const memory = new Memory();
  const files = new Files(memory);
  try {
    const module = compile();
    // Go blocks all goroutines while it reads a blocking stdin. Other languages expect one.
    const producers = WebAssembly.Module.customSections(module, "producers");
    const isGo = producers.some((section) => Buffer.from(section).includes("Go cmd/compile"));
    const providers = [new System(link, memory, files, isGo), files];
    /** @type {Record<string, Record<string, Function>>} */
    const imports = Object.create(null);
    for (const descriptor of WebAssembly.Module.imports(module)) {
      (imports[descriptor.module] ??= {})[descriptor.name] = resolve(descriptor, link, providers);
    }
    const { exports } = new WebAssembly.Instance(module, imports);
    if (!(exports.memory instanceof WebAssembly.Memory) || typeof exports._start !== "function") {
      return link.escape("it is not a WASI command: it must export `_start` and `memory`");
    }
    memory.attach(exports.memory);
    exports._start();
    link.finish("exit 0");
  } catch (error) {
    finishAfter(error, link, files, memory.size());
  } finally {
    files.closeAll();
  }
}

/**
 * Reports the exception that ended an instance.
 *
 * @param {unknown} error
 * @param {Link} link
 * @param {Files} files
 * @param {number} memoryBytes
 */
function finishAfter(error, link, files, memoryBytes) {
  if (error instanceof WebAssembly.CompileError || error instanceof WebAssembly.LinkError) {
    return link.finish(`escape Node ${process.version} cannot load its module (${error.message})`);
  }
  if (error instanceof Ended && !error.lastLine) return link.finish("exit 0");
  if (!(error instanceof Ended)) link.write("log", Buffer.from(`${error}\n`));
  const lastLine = error instanceof Ended ? error.lastLine : `exit ${STATUS_TRAP}`;
  if (lastLine !== "exit 0") link.write("log", files.explainMissingFile() ?? "");
  // The engine refuses memory beyond the limit, and the program then fails in its own way.
  const isOutOfMemory = lastLine !== "exit 0" && memoryBytes > MEMORY_BYTES_MAX * 0.75;
  link.finish(isOutOfMemory ? `escape ${OUT_OF_MEMORY}` : lastLine);
}

// A Go module has megabytes of code, and most of it never runs. These options validate a function at its first
// call, and optimize only the hottest ones. Unlike options on the command line, unknown ones are not fatal.
setFlagsFromString("--wasm-lazy-validation");
setFlagsFromString("--wasm-tiering-budget=300000000");

const moduleBytes = readFileSync(process.argv[2]);
const environment = environmentOf(moduleBytes);
/** @type {WebAssembly.Module | undefined} */
let compiled;
const link = new Link((ended) => {
  throw ended;
});
for (;;) runInstance(() => (compiled ??= new WebAssembly.Module(moduleBytes)), link);
