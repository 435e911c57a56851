// Evaluates a program's ES modules any number of times. Node's own loader evaluates each module only once.
//
// Left out: packages, JSON, CommonJS and `import()`. Node's loader runs a program that imports those.
"use strict";

const fs = require("node:fs");
const { isBuiltin } = require("node:module");
const path = require("node:path");
const { fileURLToPath, pathToFileURL } = require("node:url");
const vm = require("node:vm");

/**
 * Returns true if source code may call Node's loader of ES modules. Types in JSDoc comments do not count.
 *
 * @param {string} source
 */
function importsDynamically(source) {
  return /\bimport\s*(\(|\.meta\.resolve)/.test(source.replace(/\* @\w+ \{[^*\n]*\}/g, ""));
}

/**
 * Returns true if its extension or its package makes a file an ES module.
 *
 * @param {string} file
 */
function isEsModule(file) {
  if (![".js", ""].includes(path.extname(file))) return file.endsWith(".mjs");

  for (let directory = path.dirname(file); ; directory = path.dirname(directory)) {
    const manifest = path.join(directory, "package.json");
    if (fs.existsSync(manifest)) return JSON.parse(fs.readFileSync(manifest, "utf8")).type === "module";
    if (directory === path.dirname(directory)) return false;
  }
}

/** @typedef {{ source: string, cachedData?: Buffer, imports: Map<string, string> }} ModuleFile */

/** The modules of one program. */
class ModuleGraph {
  #main;
  /** @type {Map<string, ModuleFile>} The files by their URLs. */
  #files = new Map();
  /** @type {Map<string, vm.Module>} */
  #builtIns = new Map();

  /**
   * Reads a module and all that it imports. Throws if one of them needs Node's loader.
   *
   * @param {string} main
   */
  constructor(main) {
    // The class `SourceTextModule` warns once that it is experimental.
    const { emitWarning } = process;
    process.emitWarning = () => {};
    try {
      this.#main = this.#read(main);
    } finally {
      process.emitWarning = emitWarning;
    }
  }

  /**
   * Adds a file and its imports, and returns its URL.
   *
   * @param {string} file
   */
  #read(file) {
    const real = fs.realpathSync(file);
    const url = pathToFileURL(real).href;
    if (this.#files.has(url)) return url;

    const source = fs.readFileSync(real, "utf8");
    if (!isEsModule(real) || importsDynamically(source)) throw new Error(`${file} needs Node's loader`);
    /** @type {any} */
    const parsed = new vm.SourceTextModule(source, { identifier: url });
    const imports = new Map();
    this.#files.set(url, { source, cachedData: parsed.createCachedData(), imports });

    for (const specifier of parsed.dependencySpecifiers) {
      if (isBuiltin(specifier)) continue;
      if (!/^\.{0,2}\/[^?#]+$/.test(specifier)) throw new Error(`${specifier} needs Node's loader`);
      imports.set(specifier, this.#read(fileURLToPath(new URL(specifier, url))));
    }
    return url;
  }

  /** Evaluates new instances of all modules. */
  async evaluate() {
    /** @type {Record<string, vm.Module>} */
    const instances = {};
    for (const [url, { source, cachedData }] of this.#files) {
      const initializeImportMeta = (/** @type {object} */ meta) => {
        const filename = fileURLToPath(url);
        Object.assign(meta, { url, filename, dirname: path.dirname(filename), main: url === this.#main });
      };
      instances[url] = new vm.SourceTextModule(source, { identifier: url, cachedData, initializeImportMeta });
    }

    await instances[this.#main].link((specifier, { identifier }) => {
      const url = this.#files.get(identifier)?.imports.get(specifier);
      return url ? instances[url] : this.#builtIn(specifier);
    });
    await instances[this.#main].evaluate();
  }

  /** @param {string} name */
  #builtIn(name) {
    const known = this.#builtIns.get(name);
    if (known) return known;

    const values = { ...require(name), default: require(name) };
    const created = new vm.SyntheticModule(Object.keys(values), () => {
      for (const [key, value] of Object.entries(values)) created.setExport(key, value);
    });
    // The exports of `process` include the streams and the id of the current node.
    if (values.default !== process) this.#builtIns.set(name, created);
    return created;
  }
}

module.exports = { ModuleGraph, importsDynamically, isEsModule };
