// Flushes files and directories to the disk.
//
// A flush can take many milliseconds, so it runs in the background, and the writes that arrive meanwhile share the next one.
import { open } from "node:fs/promises";

/** The number of files that are open at once. */
const MAX_OPEN = 16;

export class Flusher {
  /** The flags for opening each path that waits. @type {Map<string, string>} */
  #waiting = new Map();
  /** The flush that has not begun. @type {Promise<void> | undefined} */
  #next;
  /** Resolves when all flushes so far have ended. @type {Promise<unknown>} */
  idle = Promise.resolve();

  /**
   * Resolves when the content of the files and the names in the directories are durable.
   *
   * @param {string[]} files
   * @param {string[]} directories
   */
  flush(files, directories) {
    // Windows flushes only a file that is open for writing, and no directory.
    for (const file of files) this.#waiting.set(file, "r+");
    if (process.platform !== "win32") for (const directory of directories) this.#waiting.set(directory, "r");

    if (!this.#next) {
      this.#next = this.idle.then(() => this.#run());
      this.idle = this.#next.catch(() => {});
    }
    return this.#next;
  }

  async #run() {
    const paths = [...this.#waiting];
    this.#waiting.clear();
    this.#next = undefined;
    while (paths.length > 0) await Promise.all(paths.splice(0, MAX_OPEN).map(([path, flags]) => flush(path, flags)));
  }
}

/**
 * @param {string} path
 * @param {string} flags
 */
async function flush(path, flags) {
  let handle;
  try {
    handle = await open(path, flags);
    await handle.sync();
  } catch (error) {
    // A later write has deleted it.
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== "ENOENT") throw error;
  } finally {
    await handle?.close();
  }
}
