// The storage of Node: a directory for each group, and a file for each record.
//
// Writes are synchronous, so they survive an exit or a crash of the process. They are not flushed to the
// disk. Several processes can share the directory: files appear atomically, and new ones before old ones are
// deleted.
import { createHash, randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { deserialize, serialize } from "node:v8";

/** @import { Records, Storage } from "./device.js" */

/** How often a group is read again because another process has replaced its files meanwhile. */
const MAX_READS = 100;

/** @implements {Storage} */
export class DirectoryStorage {
  #root;
  /** The directories of groups that were there when they were last used. @type {Set<string>} */
  #known = new Set();
  onLoss = () => {};

  /** @param {string} root */
  constructor(root) {
    this.#root = root;
  }

  /** @type {Storage["write"]} */
  async write(group, changes) {
    const directory = this.#directory(group);
    for (const [id, record] of changes) {
      if (record === undefined) continue;
      const temporary = join(directory, `.${randomUUID()}`);
      writeFileSync(temporary, serialize(record));
      renameSync(temporary, join(directory, id));
    }
    for (const [id, record] of changes) {
      if (record === undefined) rmSync(join(directory, id), { force: true });
    }
  }

  /** @type {Storage["update"]} */
  async update(group, change) {
    const { records, damaged } = read(this.#directory(group));
    await this.write(group, change(records));
    if (damaged.length > 0) throw new Error(`skipped damaged files: ${damaged.join(", ")}`);
  }

  async close() {}

  /** @param {string} group */
  #directory(group) {
    // A key can be longer than a file name, and contain any character.
    const directory = join(this.#root, createHash("sha256").update(group).digest("hex").slice(0, 32));
    const isNew = mkdirSync(directory, { recursive: true, mode: 0o700 }) !== undefined;
    if (isNew && this.#known.has(directory)) {
      this.#known.clear();
      this.onLoss();
    }

    this.#known.add(directory);
    return directory;
  }
}

/**
 * Returns the records in a directory, and the paths of files that cannot be decoded.
 *
 * @param {string} directory
 */
function read(directory) {
  /** @type {Records} */
  const records = new Map();
  const damaged = [];
  for (const [id, bytes] of readFiles(directory)) {
    try {
      records.set(id, deserialize(bytes));
    } catch {
      damaged.push(join(directory, id));
    }
  }
  return { records, damaged };
}

/**
 * @param {string} directory
 * @returns {[string, Buffer][]}
 */
function readFiles(directory) {
  for (let reads = 1; ; reads++) {
    try {
      const ids = readdirSync(directory).filter((name) => !name.startsWith("."));
      return ids.map((id) => [id, readFileSync(join(directory, id))]);
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== "ENOENT" || reads === MAX_READS) throw error;
    }
  }
}
