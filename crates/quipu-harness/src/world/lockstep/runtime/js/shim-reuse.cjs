// Lets one Node process run many nodes in turn, because starting Node takes longer than a whole run.
//
// Each node evaluates the program's modules anew, and a snapshot undoes its changes to everything else. After a change
// that cannot be undone, the process ends, and the simulator starts another.
"use strict";

const fs = require("node:fs");
const path = require("node:path");
const Stream = require("node:stream");
const { isModuleNamespaceObject } = require("node:util").types;
const vm = require("node:vm");
const { MEMORY_BYTES_MAX } = require("./link.cjs");
const { ModuleGraph, importsDynamically, isEsModule } = require("./shim-modules.cjs");
const { Snapshot } = require("./shim-snapshot.cjs");

/** @type {any} The private names used here are those that tools such as ts-node rely on. */
const Module = require("node:module");

/** The built-in modules whose whole state is in their properties, except for {@link HIDDEN_STATE}. */
const RESTORABLE_MODULES = new Set([
  "assert", "buffer", "console", "crypto", "events", "fs", "module", "os", "path", "perf_hooks", "process",
  "querystring", "readline", "stream", "string_decoder", "timers", "url", "util", "vm",
]);

/** @type {[owner: any, names: string[]][]} The functions that change state which no property shows. */
const HIDDEN_STATE = [
  [process, ["binding", "dlopen", "getBuiltinModule", "setUncaughtExceptionCaptureCallback", "umask"]],
  [console, ["count", "group", "groupCollapsed", "time"]],
  [performance, ["mark", "measure"]],
  [FinalizationRegistry.prototype, ["register"]],
  [vm.Script.prototype, ["runInThisContext"]],
  [Module, ["register", "registerHooks"]],
];

/** The user's program in a process that may run it again. */
class Program {
  #snapshot = new Snapshot([Reflect.get(process, "moduleLoadList"), Module._pathCache, ...Object.values(require.cache)]);
  #descriptors = new Set(fs.readdirSync("/dev/fd").filter((fd) => statOf(fd)));
  /** @type {(() => void) | undefined} Absent if the program can run only once. */
  #run;

  /** Takes the snapshot, and takes over Node's start of the main script. */
  constructor() {
    const { runMain } = Module;
    Module.runMain = (main = process.argv[1]) => {
      this.#run = hasOtherPreloads() ? undefined : prepare(main, runMain);
      return this.#run ? this.#run() : runMain(main);
    };

    Object.defineProperty(process, "quipuOnNextNode", { value: this.#onNextNode.bind(this) });
    this.#watchLoader();
    for (const [owner, names] of HIDDEN_STATE) {
      for (const name of names.filter((name) => name in owner)) owner[name] = this.#snapshot.invalidating(owner[name]);
    }
    // `Module` has the cache of CommonJS modules, so restoring it unloads the program.
    for (const root of [globalThis, process, Module, Stream]) this.#snapshot.add(root);
  }

  /**
   * Lets a program keep its modules, and with them their optimized code. It must reset their variables itself.
   *
   * @param {() => void} run Starts each later node.
   * @param {object[]} shared The objects of these modules that a node can change.
   */
  #onNextNode(run, shared) {
    this.#run &&= run;
    this.#snapshot.add(shared);
  }

  /** Adds each built-in module to the snapshot before the program sees it. */
  #watchLoader() {
    const snapshot = this.#snapshot;
    Module._load = new Proxy(Module._load, {
      apply(load, self, [name, ...rest]) {
        const loaded = load.call(self, name, ...rest);
        const isBuiltIn = Module.isBuiltin(name);
        if (isBuiltIn && RESTORABLE_MODULES.has(name.replace("node:", "").split("/")[0])) snapshot.add(loaded);
        else if (isBuiltIn || isModuleNamespaceObject(loaded)) snapshot.invalidate();
        return loaded;
      },
    });
    Module.prototype._compile = new Proxy(Module.prototype._compile, {
      apply(compile, self, [source, ...rest]) {
        if (importsDynamically(source)) snapshot.invalidate();
        return compile.call(self, source, ...rest);
      },
    });
  }

  /** Removes all traces of the last node. Returns false if that is impossible. */
  unload() {
    return (
      this.#run !== undefined &&
      this.#snapshot.restore() &&
      !this.#hasOpenFile() &&
      // Node never frees an ES module. The next node must not run out of memory because of that.
      process.memoryUsage.rss() < MEMORY_BYTES_MAX / 3
    );
  }

  #hasOpenFile() {
    return fs.readdirSync("/dev/fd").some((fd) => !this.#descriptors.has(fd) && statOf(fd)?.isFile());
  }

  /** Runs the program after a successful {@link unload}. */
  runAgain() {
    this.#run?.();
  }
}

/** @param {string} fd */
function statOf(fd) {
  return fs.existsSync(`/dev/fd/${fd}`) ? fs.fstatSync(Number(fd)) : undefined;
}

/** Returns true if Node loads more than the shim before the program. That code would run for the first node only. */
function hasOtherPreloads() {
  const options = [...process.execArgv, ...(process.env.NODE_OPTIONS ?? "").split(" ")];
  return options.filter((option) => /^(-r|--require|--import|--(experimental-)?loader)(=|$)/.test(option)).length > 1;
}

/**
 * Returns a function that runs the main script anew at each call, or nothing if the script can run only once.
 *
 * @param {string} main
 * @param {(main: string) => void} runMain Node's own start.
 */
function prepare(main, runMain) {
  try {
    const file = require.resolve(path.resolve(main));
    if (isEsModule(file)) {
      const graph = new ModuleGraph(file);
      return () => void graph.evaluate().catch(throwUncaught);
    }

    // Newer versions of Node take a script that does not compile for an ES module.
    vm.compileFunction(fs.readFileSync(file, "utf8").replace(/^#!/, "//"));
    return ["", ".js", ".cjs"].includes(path.extname(file)) ? () => runMain(file) : undefined;
  } catch {
    // Node's loader either copes, or reports the error in its usual words.
    return undefined;
  }
}

/** @param {unknown} error */
function throwUncaught(error) {
  process.nextTick(() => {
    throw error;
  });
}

module.exports = { Program };
