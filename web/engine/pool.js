// A pool of workers. Each runs one call at a time; further calls wait for the next free worker.
//
// The page holds the workers' script and the simulator's module (compressed, in base64) as text.

const text = (id) => document.getElementById(id).textContent;

async function unpacked(base64) {
  // The browser decodes base64 in an address outside the page's thread.
  const packed = await fetch(`data:application/gzip;base64,${base64}`);
  return new Response(packed.body.pipeThrough(new DecompressionStream("gzip"))).arrayBuffer();
}

/** Returns the files of Pyodide by name, if `quipu learn --offline-python` has put them into the page. */
async function embeddedPyodide() {
  const file = async ({ dataset, textContent }) => {
    const type = dataset.pyodide.endsWith(".wasm") ? "application/wasm" : "text/javascript";
    return [dataset.pyodide, await (await fetch(`data:${type};base64,${textContent}`)).blob()];
  };
  return new Map(await Promise.all([...document.querySelectorAll("script[data-pyodide]")].map(file)));
}

export class Pool {
  size = Math.min(8, navigator.hardwareConcurrency || 2);
  #script;
  #module;
  #pyodide;
  #idle = [];
  #busy = new Map();
  #queue = [];

  static async create() {
    const pool = new Pool();
    pool.#script = URL.createObjectURL(new Blob([text("worker")], { type: "text/javascript" }));
    [pool.#module, pool.#pyodide] = await Promise.all([unpacked(text("module")), embeddedPyodide()]);
    return pool;
  }

  /** Runs a function of `simulator.js` in a worker. */
  run(call, ...args) {
    return new Promise((resolve, reject) => {
      this.#queue.push({ call, args, resolve, reject });
      this.#next();
    });
  }

  /** Ends all running and waiting calls. */
  stop() {
    const jobs = [...this.#busy.values(), ...this.#queue];
    for (const worker of this.#busy.keys()) worker.terminate();
    this.#busy.clear();
    this.#queue = [];
    for (const job of jobs) job.reject(new DOMException("stopped", "AbortError"));
  }

  #next() {
    if (this.#queue.length === 0 || (this.#idle.length === 0 && this.#busy.size >= this.size)) return;
    const worker = this.#idle.pop() ?? this.#start();
    const job = this.#queue.shift();
    this.#busy.set(worker, job);
    const end = (settle, isUsable) => {
      if (!this.#busy.delete(worker)) return;
      if (isUsable) this.#idle.push(worker);
      else worker.terminate();
      settle();
      this.#next();
    };
    worker.onmessage = ({ data: { result, error, isFatal } }) =>
      end(() => (error === undefined ? job.resolve(result) : job.reject(new Error(error))), !isFatal);
    worker.onerror = (event) => end(() => job.reject(new Error(event.message)), false);
    worker.postMessage({ call: job.call, args: job.args });
  }

  #start() {
    const worker = new Worker(this.#script);
    worker.postMessage({ module: this.#module, pageAddress: document.baseURI, pyodideFiles: this.#pyodide });
    return worker;
  }
}
