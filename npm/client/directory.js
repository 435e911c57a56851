// The storage of Node: a directory for each group, and a file for each record.
//
// Writes are synchronous, so they survive an exit or a crash of the process. Their promises resolve once they are flushed to
// the disk. Several processes can share the directory: files appear atomically, and new ones before old ones are deleted.
import { createHash, randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { deserialize, serialize } from "node:v8";
import { Flusher } from "./flusher.js";

/** @import { Records, Storage } from "./device.js" */

/** How often a group is read again because another process has replaced its files meanwhile. */
const MAX_READS = 100;

/** The file in a group's directory that has the group's name. A stored group can lack it. */
const NAME = ".group";

/** @implements {Storage} */
export class DirectoryStorage {
  #root;
  /** The directories of groups that were there when they were last used. @type {Set<string>} */
  #known = new Set();
  #flusher = new Flusher();
  /** @type {Storage["onLoss"]} */
  onLoss = () => {};

  /** @param {string} root */
  constructor(root) {
    this.#root = root;
  }

  /** @type {Storage["read"]} */
  async read(group) {
    return this.#read(group);
  }

  /** @type {Storage["find"]} */
  async find(prefix) {
    return this.#directories().flatMap((directory) => {
      const ids = list(directory).filter((id) => id.startsWith(prefix));
      const isNamed = ids.length > 0 && existsSync(join(directory, NAME));
      const group = isNamed ? readFileSync(join(directory, NAME), "utf8") : directory;
      return ids.map((id) => ({ group, id, isNamed }));
    });
  }

  /** @type {Storage["write"]} */
  async write(group, changes) {
    await this.#write(group, changes, false);
  }

  /** @type {Storage["update"]} */
  async update(group, change) {
    const { records, error } = this.#read(group);
    await this.#write(group, change(records), true);
    if (error) throw error;
  }

  /** @type {Storage["clear"]} */
  async clear(kept) {
    for (const directory of this.#directories()) {
      if (directory !== this.#path(kept)) rmSync(directory, { recursive: true, force: true });
    }
    this.#known.clear();
    await this.#flusher.flush([], [this.#root]);
  }

  async close() {
    await this.#flusher.idle;
  }

  /**
   * @param {string} group
   * @param {Records} changes
   * @param {boolean} isReplacement true if the new records hold the data of old ones, and must reach the disk before those go
   */
  #write(group, changes, isReplacement) {
    if (changes.size === 0) return undefined;
    const directory = this.#create(group);

    const files = [];
    for (const [id, record] of changes) {
      if (record !== undefined) files.push(writeAtomically(directory, id, serialize(record), isReplacement));
    }
    for (const [id, record] of changes) {
      if (record === undefined) rmSync(join(directory, id), { force: true });
    }
    return this.#flusher.flush(files, [directory]);
  }

  /** @param {string} group */
  #read(group) {
    // Reading creates nothing, so a client that has changed nothing leaves no directory behind.
    if (!existsSync(this.#path(group))) return { records: new Map() };

    const { records, damaged } = read(this.#create(group));
    return { records, error: damaged.length > 0 ? new Error(`skipped damaged files: ${damaged.join(", ")}`) : undefined };
  }

  /** @param {string} group */
  #path(group) {
    // A key can be longer than a file name, and contain any character.
    return join(this.#root, createHash("sha256").update(group).digest("hex").slice(0, 32));
  }

  /** Returns the directories of all groups. */
  #directories() {
    return list(this.#root).flatMap((name) => (/^[0-9a-f]{32}$/.test(name) ? join(this.#root, name) : []));
  }

  /**
   * Returns the directory of a group, and creates it if necessary.
   *
   * @param {string} group
   */
  #create(group) {
    const directory = this.#path(group);
    const topmost = mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (topmost && this.#known.has(directory)) {
      this.#known.clear();
      this.onLoss();
    }

    if (!this.#known.has(directory) && !existsSync(join(directory, NAME))) {
      const parents = [];
      for (let path = directory; topmost && path.startsWith(topmost); path = dirname(path)) parents.push(dirname(path));
      // A write that follows shares this flush, and reports its failure.
      void this.#flusher.flush([writeAtomically(directory, NAME, group, false)], parents);
    }
    this.#known.add(directory);
    return directory;
  }
}

/**
 * Returns the names in a directory. A missing one has none.
 *
 * @param {string} directory
 */
function list(directory) {
  try {
    return readdirSync(directory);
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code === "ENOENT") return [];
    throw error;
  }
}

/**
 * Returns the path of the file.
 *
 * @param {string} directory
 * @param {string} name
 * @param {string | Uint8Array} content
 * @param {boolean} flush true to flush the content before it gets its name
 */
function writeAtomically(directory, name, content, flush) {
  const temporary = join(directory, `.${randomUUID()}`);
  writeFileSync(temporary, content, { flush });
  renameSync(temporary, join(directory, name));
  return join(directory, name);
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
    // A power failure before the flush can leave an empty file.
    if (bytes.length === 0) continue;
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
