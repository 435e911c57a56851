const MIN_BACKOFF_MS = 100;
const MAX_BACKOFF_MS = 5000;

/**
 * Returns the delay before a retry: exponential, with jitter so that clients do not return all at once.
 *
 * @param {number} failures
 */
export function backoff(failures) {
  return Math.min(MIN_BACKOFF_MS * 2 ** failures, MAX_BACKOFF_MS) * (0.5 + Math.random() / 2);
}

/** Background work that runs one step at a time, and retries a step that throws. */
export class Task {
  #step;
  #isWanted = false;
  #isRunning = false;
  #isStopped = false;
  #failures = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {() => Promise<unknown>} step resolves to true if work remains */
  constructor(step) {
    this.#step = step;
  }

  /** Runs the step, after the current step or backoff. */
  schedule() {
    this.#isWanted = true;
    if (!this.#isRunning && !this.#timer) void this.#run();
  }

  /** Runs the step without waiting for a backoff. */
  wake() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.schedule();
  }

  stop() {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  async #run() {
    this.#isRunning = true;
    // The caller's other synchronous changes join the same step.
    await undefined;
    while (this.#isWanted && !this.#isStopped && !this.#timer) {
      this.#isWanted = false;
      try {
        if ((await this.#step()) === true) this.#isWanted = true;
        this.#failures = 0;
      } catch {
        if (!this.#isStopped) this.#timer = setTimeout(() => this.wake(), backoff(this.#failures++));
      }
    }
    this.#isRunning = false;
  }
}
