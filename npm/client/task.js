import { QuipuError } from "./errors.js";
import { LASTING_MS } from "./timeouts.js";

const MIN_BACKOFF_MS = 100;
const MAX_BACKOFF_MS = 5000;

/** The server's `Retry-After` for a client beyond its rate. */
const RATE_LIMIT_DELAY_MS = 1000;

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
  /** False if Node may exit while a retry waits. */
  keepsAlive = true;
  /** The error with which the server has answered the last step. @type {QuipuError | undefined} */
  error;
  #step;
  #isWanted = false;
  #isRunning = false;
  #isStopped = false;
  #failures = 0;
  /** The time from which the current failures count as lasting. */
  #lastingAt = 0;
  #onLasting;
  #onChange;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /**
   * @param {() => Promise<unknown>} step resolves to true if work remains
   * @param {(error: unknown) => void} [onLasting] called when the server keeps responding with errors
   * @param {() => void} [onChange] called when `error` has changed
   */
  constructor(step, onLasting, onChange) {
    this.#step = step;
    this.#onLasting = onLasting;
    this.#onChange = onChange;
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
        this.#lastingAt = 0;
        this.#setError(undefined);
      } catch (error) {
        if (!this.#isStopped) this.#retryLater(error);
      }
    }
    this.#isRunning = false;
  }

  /** @param {unknown} error */
  #retryLater(error) {
    const status = error instanceof QuipuError ? error.status : undefined;
    const delay = backoff(this.#failures++) + (status === 429 ? RATE_LIMIT_DELAY_MS : 0);
    this.#timer = setTimeout(() => this.wake(), delay);
    if (!this.keepsAlive) /** @type {{ unref?: () => void }} */ (this.#timer).unref?.();

    // A rate limit only delays a step, and a removal is a flag of its state.
    const isRefused = error instanceof QuipuError && (status ? error.code !== "REMOVED" : error.code === "WRONGUSER");
    if (status !== 429) this.#setError(isRefused ? error : undefined);
    if (!status) return;

    const now = Date.now();
    this.#lastingAt ||= now + LASTING_MS;
    if (now < this.#lastingAt) return;
    this.#lastingAt = now + LASTING_MS;
    if (isRefused) this.#setError(error);
    this.#onLasting?.(error);
  }

  /** @param {QuipuError | undefined} error */
  #setError(error) {
    if (error?.message === this.error?.message) return;
    this.error = error;
    this.#onChange?.();
  }
}
