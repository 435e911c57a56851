// @ts-check
// Kills a test file whose current test hangs, and names that test. The test scripts of npm/ and web/ load it
// with `--import`. `QUIPU_TEST_TIMEOUT` is the limit for one test in seconds; the default is 600.
//
// Node's own timeouts do not suffice: they cannot interrupt a loop. So the timer runs in a thread of its own.
import { setMaxListeners } from "node:events";
import { writeSync } from "node:fs";
import { Session } from "node:inspector";
import { afterEach, beforeEach } from "node:test";
import { Worker, isMainThread, parentPort, workerData } from "node:worker_threads";

/** The time that the main thread gets to stop its servers and browsers. */
const CLEANUP_MS = 5000;

// The runner itself and the threads that a test starts may load this module, too.
if (isMainThread && process.env.NODE_TEST_CONTEXT) reportTests();
else if (workerData?.watchdog) watch(workerData.watchdog);

/** Starts the thread, and sends it the names of the running tests whenever they change. */
function reportTests() {
  const seconds = Number(process.env.QUIPU_TEST_TIMEOUT ?? 600);
  if (!(seconds > 0)) throw new Error("QUIPU_TEST_TIMEOUT must be a positive number of seconds");
  const watchdog = { file: process.argv[1], seconds };
  const thread = new Worker(new URL(import.meta.url), { workerData: { watchdog }, execArgv: [] });
  thread.unref();

  // Each concurrent test adds a listener to the hooks, and Node would warn at the eleventh.
  setMaxListeners(100);
  /** @type {Set<string>} */
  const running = new Set();
  beforeEach(({ name }) => thread.postMessage([...running.add(name)]));
  afterEach(({ name }) => {
    running.delete(name);
    thread.postMessage([...running]);
  });
}

/**
 * Kills the process when no test has started or ended within the limit.
 *
 * @param {{ file: string, seconds: number }} options
 */
function watch({ file, seconds }) {
  /** @type {string[]} */
  let running = [];
  const timer = setTimeout(() => {
    const culprit = running.map((name) => `"${name}"`).join(", ") || "the code outside the tests";
    writeSync(2, `TIMEOUT after ${seconds} s in ${file}: ${culprit}\n`);

    // The inspector interrupts a loop. The listeners of `exit` stop the child processes.
    setTimeout(() => process.kill(process.pid, "SIGKILL"), CLEANUP_MS);
    const session = new Session();
    session.connectToMainThread();
    const expression = 'process.emit("exit", 1); process.kill(process.pid, "SIGKILL")';
    session.post("Runtime.evaluate", { expression });
  }, seconds * 1000);
  parentPort?.on("message", (names) => {
    running = names;
    timer.refresh();
  });
}
