// The memory and the file system of a WASI program. The root of the file system is the node's directory. That is also
// the program's home directory.
//
// Left out: links, and timestamps and inode numbers, which would differ between two runs of a seed.
"use strict";

const fs = require("node:fs");
const path = require("node:path");

/** WASI's error numbers. */
const Errno = {
  SUCCESS: 0,
  EACCES: 2,
  EAGAIN: 6,
  EBADF: 8,
  EEXIST: 20,
  EINVAL: 28,
  EIO: 29,
  EISDIR: 31,
  EMFILE: 33,
  ENAMETOOLONG: 37,
  ENOENT: 44,
  ENOSPC: 51,
  ENOSYS: 52,
  ENOTDIR: 54,
  ENOTEMPTY: 55,
  EPERM: 63,

  /**
   * Returns the number of a file system error. Rethrows any other exception, which ends the program.
   *
   * @param {unknown} error
   * @returns {number}
   */
  of(error) {
    if (!(error instanceof Error && "syscall" in error && "code" in error)) throw error;
    return Reflect.get(Errno, String(error.code)) ?? Errno.EIO;
  },
};

const FileType = { UNKNOWN: 0, DIRECTORY: 3, FILE: 4 };
const Open = { CREATE: 1, DIRECTORY: 2, EXCLUSIVE: 4, TRUNCATE: 8 };
const FLAG_APPEND = 1;
const RIGHT_WRITE = 1n << 6n;
const ROOT_FD = 3;
const DIRENT_BYTES = 24;

/** The linear memory of an instance. An access out of bounds throws a `RangeError`. */
class Memory {
  /** @type {WebAssembly.Memory | undefined} */
  #memory;
  #bytes = new Uint8Array(0);
  #view = new DataView(this.#bytes.buffer);

  /** @param {WebAssembly.Memory} memory */
  attach(memory) {
    this.#memory = memory;
  }

  size() {
    return this.#memory?.buffer.byteLength ?? 0;
  }

  view() {
    // Growth detaches the old buffer, which then has no bytes.
    if (this.#bytes.length === 0 && this.#memory) {
      this.#bytes = new Uint8Array(this.#memory.buffer);
      this.#view = new DataView(this.#memory.buffer);
    }
    return this.#view;
  }

  /** @param {number} start @param {number} length */
  bytes(start, length) {
    return Buffer.from(this.view().buffer, start >>> 0, length >>> 0);
  }

  /**
   * Passes each I/O vector to `move`, until one is not moved completely. Stores the total at `result`.
   *
   * @param {number} vectors @param {number} count @param {number} result
   * @param {(bytes: Buffer) => number} move
   */
  transfer(vectors, count, result, move) {
    const view = this.view();
    let total = 0;
    for (let vector = vectors; vector < vectors + 8 * count; vector += 8) {
      const bytes = this.bytes(view.getUint32(vector, true), view.getUint32(vector + 4, true));
      const moved = move(bytes);
      total += moved;
      if (moved < bytes.length) break;
    }
    view.setUint32(result, total, true);
    return Errno.SUCCESS;
  }

  /** @param {string[]} strings @param {number} count @param {number} size */
  putSizes(strings, count, size) {
    this.view().setUint32(count, strings.length, true);
    this.view().setUint32(size, Buffer.byteLength(strings.join("")) + strings.length, true);
  }

  /** @param {string[]} strings @param {number} pointers @param {number} text */
  putStrings(strings, pointers, text) {
    strings.forEach((string, index) => {
      const bytes = Buffer.from(`${string}\0`);
      this.view().setUint32(pointers + 4 * index, text, true);
      text += bytes.copy(this.bytes(text, bytes.length));
    });
  }
}

/** @typedef {{ path: string, type: number, fd: number, position: number, append: boolean }} OpenFile */

/** @param {fs.Stats | fs.Dirent} entry */
const typeOf = (entry) => (entry.isDirectory() ? FileType.DIRECTORY : FileType.FILE);

/**
 * Returns the entry that a path means in real time, if there is one. The program may have built the path from `HOME`.
 *
 * @param {string} inside An absolute path in the program's file system.
 */
function statOutside(inside) {
  for (const root of [process.env.HOME || "/", "/"]) {
    try {
      return fs.statSync(path.join(root, inside));
    } catch {
      // An entry that the user cannot reach counts as missing.
    }
  }
  return undefined;
}

/** The system calls on files. Each returns an error number, nothing for success, or throws a system error. */
class Files {
  #memory;
  #root = process.cwd();
  /** @type {Map<number, OpenFile>} */
  #open = new Map();
  #lastFd = ROOT_FD;
  /** The last path that the program has looked for in vain. */
  #missed = "";

  /** @param {Memory} memory */
  constructor(memory) {
    this.#memory = memory;
    const fd = fs.openSync(this.#root, "r");
    this.#open.set(ROOT_FD, { path: "/", type: FileType.DIRECTORY, fd, position: 0, append: false });
  }

  closeAll() {
    for (const fd of this.#open.keys()) this.fd_close(fd);
  }

  /** Returns a line for the log if the last path that the program did not find exists in real time. */
  explainMissingFile() {
    const inside = this.#missed;
    if (!inside || fs.existsSync(path.join(this.#root, inside)) || !statOutside(inside)) return undefined;
    return (
      `quipu: the program did not find ${inside}. Under --virtual, it sees only its node's directory, ` +
      "as / and as HOME.\n" +
      "quipu: create the file at the start, or embed it. In Go, the line //quipu:native shows the whole file system.\n"
    );
  }

  /** @param {number} fd */
  #file(fd) {
    const file = this.#open.get(fd);
    if (!file) throw Object.assign(new Error("bad file descriptor"), { syscall: "wasi", code: "EBADF" });
    return file;
  }

  /**
   * Resolves a path in the program's file system. The result is absolute and has no `..`.
   *
   * @param {number} fd @param {number} start @param {number} length
   */
  #path(fd, start, length) {
    return path.resolve(this.#file(fd).path, this.#memory.bytes(start, length).toString());
  }

  /**
   * Resolves a path in the host's file system. Creates `/tmp` on first use, because programs expect it.
   *
   * @param {number} fd @param {number} start @param {number} length
   */
  #hostPath(fd, start, length) {
    const inside = this.#path(fd, start, length);
    if (/^\/tmp(\/|$)/.test(inside)) fs.mkdirSync(path.join(this.#root, "tmp"), { recursive: true });
    return path.join(this.#root, inside);
  }

  /**
   * Like `#hostPath`, for an entry that should exist. Remembers the path if it does not.
   *
   * @param {number} fd @param {number} start @param {number} length
   */
  #existingHostPath(fd, start, length) {
    const target = this.#hostPath(fd, start, length);
    if (!fs.existsSync(target)) this.#missed = this.#path(fd, start, length);
    return target;
  }

  /**
   * Like `#hostPath`, for a new entry. Creates its directory if that exists in real time, as `~/logs` may.
   *
   * @param {number} fd @param {number} start @param {number} length
   */
  #newHostPath(fd, start, length) {
    const target = this.#hostPath(fd, start, length);
    const parent = path.dirname(this.#path(fd, start, length));
    const hostParent = path.join(this.#root, parent);
    if (!fs.existsSync(hostParent) && statOutside(parent)?.isDirectory()) fs.mkdirSync(hostParent, { recursive: true });
    return target;
  }

  /** @param {number} fd @param {number} result */
  fd_prestat_get(fd, result) {
    if (fd !== ROOT_FD) return Errno.EBADF;
    this.#memory.bytes(result, 8).fill(0).writeUInt32LE("/".length, 4);
    return Errno.SUCCESS;
  }

  /** @param {number} _fd @param {number} start @param {number} length */
  fd_prestat_dir_name(_fd, start, length) {
    this.#memory.bytes(start, length).write("/");
  }

  /**
   * @param {number} directory @param {number} _lookup @param {number} start @param {number} length
   * @param {number} how @param {bigint} rights @param {bigint} _inherited @param {number} flags
   * @param {number} result
   */
  path_open(directory, _lookup, start, length, how, rights, _inherited, flags, result) {
    const { O_CREAT, O_DIRECTORY, O_EXCL, O_RDONLY, O_RDWR, O_TRUNC } = fs.constants;
    const target =
      how & Open.CREATE
        ? this.#newHostPath(directory, start, length)
        : this.#existingHostPath(directory, start, length);
    const isDirectory = fs.statSync(target, { throwIfNoEntry: false })?.isDirectory();
    let mode = rights & RIGHT_WRITE && !isDirectory ? O_RDWR : O_RDONLY;
    if (how & Open.CREATE) mode |= O_CREAT;
    if (how & Open.DIRECTORY) mode |= O_DIRECTORY;
    if (how & Open.EXCLUSIVE) mode |= O_EXCL;
    if (how & Open.TRUNCATE) mode |= O_TRUNC;
    this.#open.set(++this.#lastFd, {
      fd: fs.openSync(target, mode),
      path: this.#path(directory, start, length),
      type: isDirectory ? FileType.DIRECTORY : FileType.FILE,
      position: 0,
      append: (flags & FLAG_APPEND) !== 0,
    });
    this.#memory.view().setUint32(result, this.#lastFd, true);
  }

  /** @param {number} fd */
  fd_close(fd) {
    if (fd >= ROOT_FD) fs.closeSync(this.#file(fd).fd);
    this.#open.delete(fd);
  }

  /** @param {number} fd @param {number} vectors @param {number} count @param {number} result */
  fd_read(fd, vectors, count, result) {
    return this.#transfer(this.#file(fd), fs.readSync, vectors, count, result);
  }

  /** @param {number} fd @param {number} vectors @param {number} count @param {number} result */
  fd_write(fd, vectors, count, result) {
    const file = this.#file(fd);
    if (file.append) file.position = fs.fstatSync(file.fd).size;
    return this.#transfer(file, fs.writeSync, vectors, count, result);
  }

  /** @param {number} fd @param {number} vectors @param {number} count @param {bigint} at @param {number} result */
  fd_pread(fd, vectors, count, at, result) {
    return this.#transfer({ ...this.#file(fd), position: Number(at) }, fs.readSync, vectors, count, result);
  }

  /** @param {number} fd @param {number} vectors @param {number} count @param {bigint} at @param {number} result */
  fd_pwrite(fd, vectors, count, at, result) {
    return this.#transfer({ ...this.#file(fd), position: Number(at) }, fs.writeSync, vectors, count, result);
  }

  /**
   * @param {OpenFile} file
   * @param {(fd: number, bytes: Buffer, offset: number, length: number, position: number) => number} move
   * @param {number} vectors @param {number} count @param {number} result
   */
  #transfer(file, move, vectors, count, result) {
    return this.#memory.transfer(vectors, count, result, (bytes) => {
      const moved = move(file.fd, bytes, 0, bytes.length, file.position);
      file.position += moved;
      return moved;
    });
  }

  /** @param {number} fd @param {bigint} offset @param {number} whence @param {number} result */
  fd_seek(fd, offset, whence, result) {
    const file = this.#file(fd);
    const position = [0, file.position, fs.fstatSync(file.fd).size][whence] + Number(offset);
    if (!Number.isSafeInteger(position) || position < 0) return Errno.EINVAL;
    file.position = position;
    this.#memory.view().setBigUint64(result, BigInt(position), true);
    return Errno.SUCCESS;
  }

  /** @param {number} fd @param {number} result */
  fd_tell(fd, result) {
    return this.fd_seek(fd, 0n, 1, result);
  }

  /** Does nothing, because a simulated crash ends the process and not the machine. */
  fd_sync() {}

  fd_datasync() {}

  /** @param {number} fd @param {number} result */
  fd_fdstat_get(fd, result) {
    const file = fd < ROOT_FD ? undefined : this.#file(fd);
    // Every descriptor has all rights.
    const status = this.#memory.bytes(result, 24).fill(0).fill(0xff, 8);
    status[0] = file?.type ?? FileType.UNKNOWN;
    status[2] = file?.append ? FLAG_APPEND : 0;
  }

  /** @param {number} fd @param {number} result */
  fd_filestat_get(fd, result) {
    this.#putStatus(fd < ROOT_FD ? undefined : fs.fstatSync(this.#file(fd).fd), result);
  }

  /** @param {number} fd @param {number} _lookup @param {number} start @param {number} length @param {number} result */
  path_filestat_get(fd, _lookup, start, length, result) {
    this.#putStatus(fs.statSync(this.#existingHostPath(fd, start, length)), result);
  }

  /** @param {fs.Stats | undefined} stats @param {number} result */
  #putStatus(stats, result) {
    const status = this.#memory.bytes(result, 64).fill(0);
    status[16] = stats ? typeOf(stats) : FileType.UNKNOWN;
    status.writeBigUInt64LE(1n, 24);
    status.writeBigUInt64LE(BigInt(stats?.isFile() ? stats.size : 0), 32);
  }

  /** @param {number} fd @param {bigint} size */
  fd_filestat_set_size(fd, size) {
    fs.ftruncateSync(this.#file(fd).fd, Number(size));
  }

  /** @param {number} fd @param {number} start @param {number} length @param {bigint} cookie @param {number} result */
  fd_readdir(fd, start, length, cookie, result) {
    const entries = fs.readdirSync(path.join(this.#root, this.#file(fd).path), { withFileTypes: true });
    entries.sort((a, b) => (a.name < b.name ? -1 : 1));
    const records = entries.map((entry, index) => {
      const record = Buffer.concat([Buffer.alloc(DIRENT_BYTES), Buffer.from(entry.name)]);
      // The cookie of the next entry, and an inode number: readers skip entries with inode zero.
      record.writeBigUInt64LE(BigInt(index + 1), 0);
      record.writeBigUInt64LE(BigInt(index + 1), 8);
      record.writeUInt32LE(record.length - DIRENT_BYTES, 16);
      record[20] = typeOf(entry);
      return record;
    });
    const copied = Buffer.concat(records.slice(Number(cookie))).copy(this.#memory.bytes(start, length));
    this.#memory.view().setUint32(result, copied, true);
  }

  /** @param {number} fd @param {number} start @param {number} length */
  path_create_directory(fd, start, length) {
    fs.mkdirSync(this.#newHostPath(fd, start, length));
  }

  /** @param {number} fd @param {number} start @param {number} length */
  path_remove_directory(fd, start, length) {
    if (this.#path(fd, start, length) === "/") return Errno.EPERM;
    fs.rmdirSync(this.#hostPath(fd, start, length));
    return Errno.SUCCESS;
  }

  /** @param {number} fd @param {number} start @param {number} length */
  path_unlink_file(fd, start, length) {
    fs.unlinkSync(this.#hostPath(fd, start, length));
  }

  /**
   * @param {number} fd @param {number} start @param {number} length
   * @param {number} newFd @param {number} newStart @param {number} newLength
   */
  path_rename(fd, start, length, newFd, newStart, newLength) {
    fs.renameSync(this.#hostPath(fd, start, length), this.#newHostPath(newFd, newStart, newLength));
  }
}

module.exports = { Errno, Files, Memory };
