// @ts-check
// The reader's progress: solved tasks, own code with its earlier versions, and the chosen language.
//
//   solved/TASK              a mark, which is never removed
//   code/PROGRAM             the current code; a program is a task and a language, such as "or-set python"
//   earlier/PROGRAM/TIME-ID  code that something has replaced; it never changes
//   language                 the language in which a task opens

import { attempt, isSaved, list, read, remove, write } from "./storage.js";

/**
 * @typedef {import("./types.d.ts").Language} Language
 * @typedef {{ id: string, at: number, source: string }} Version
 *
 * All progress as one value, for a file.
 * @typedef {object} Progress
 * @property {Record<string, boolean>} solved
 * @property {Record<string, string>} code
 * @property {Record<string, string[]>} [earlier] the versions of each program, the oldest first
 * @property {Language} [language]
 */

export const isSolved = (/** @type {string} */ task) => read(`solved/${task}`) !== undefined;
export const solve = (/** @type {string} */ task) => write(`solved/${task}`, "");

/** @returns {Language} */
export const language = () => (read("language") === "python" ? "python" : "javascript");
export const chooseLanguage = (/** @type {Language} */ chosen) => write("language", chosen);

/** The reader's code for one task in one language. */
export class OwnCode {
  /**
   * @param {string} program
   * @param {string} [starter] the code that the task begins with, which is not worth a version
   */
  constructor(program, starter) {
    this.program = program;
    this.starter = starter;
  }

  /** @type {(task: { name: string, start?: Record<string, string> }, language: string) => OwnCode} */
  static of = (task, language) => new OwnCode(`${task.name} ${language}`, task.start?.[language]);

  get source() {
    return read(`code/${this.program}`);
  }

  /**
   * Saves code. The saved code becomes an earlier version, unless it is `edited`: the caller's own last save, which it has typed on.
   * @param {string} source
   * @param {string} [edited]
   */
  save(source, edited) {
    const saved = this.source;
    if (saved === source) return;
    if (saved !== undefined && saved !== edited) this.keep(saved);
    write(`code/${this.program}`, source);
  }

  /**
   * Returns the earlier versions, the newest first.
   * @returns {Version[]}
   */
  get versions() {
    return list(`earlier/${this.program}/`).map(([id, source]) => ({ id, at: parseInt(id), source })).reverse();
  }

  /**
   * Makes some code the newest of the earlier versions.
   * @param {string} source
   */
  keep(source) {
    if (source.trim() === "" || source === this.starter) return;
    const { versions } = this;
    if (versions[0]?.source === source) return;

    // The time orders the versions, even if the clock stands still or is set back. The random part tells two tabs apart.
    const at = Math.max(Date.now(), (versions[0]?.at ?? 0) + 1);
    write(`earlier/${this.program}/${at}-${Math.random().toString(36).slice(2, 8)}`, source);
    if (isSaved()) versions.filter((version) => version.source === source).forEach((version) => this.forget(version));
  }

  /** @param {Version} version */
  forget({ id }) {
    remove(`earlier/${this.program}/${id}`);
  }
}

/** Returns everything as text, for a file. */
export function exported() {
  const programs = new Set(list("earlier/").map(([name]) => name.split("/")[0]));
  const sourcesOf = (/** @type {string} */ program) => new OwnCode(program).versions.map(({ source }) => source).reverse();
  /** @type {Progress} */
  const progress = {
    solved: Object.fromEntries(list("solved/").map(([task]) => [task, true])),
    code: Object.fromEntries(list("code/")),
    earlier: Object.fromEntries([...programs].map((program) => [program, sourcesOf(program)])),
    language: language(),
  };
  return `${JSON.stringify(progress, null, 2)}\n`;
}

/**
 * Adds the progress of a file. Code of the file is taken where there is none yet, and otherwise becomes an earlier version.
 * @param {string} text
 * @returns the number of its solved tasks, and the programs whose code differs; `replace` takes that from the file, too
 * @throws {Error} if the text is no progress of this course
 */
export function imported(text) {
  const other = parsed(text);
  const solved = Object.keys(other.solved).filter((task) => other.solved[task]);
  solved.forEach(solve);
  for (const [program, sources] of Object.entries(other.earlier ?? {})) sources.forEach((source) => new OwnCode(program).keep(source));

  /** @type {[OwnCode, string][]} */
  const different = [];
  for (const [program, source] of Object.entries(other.code)) {
    const own = new OwnCode(program);
    if (own.source === undefined) own.save(source);
    if (own.source === source) continue;
    own.keep(source);
    different.push([own, source]);
  }
  return { solved: solved.length, different: different.length, replace: () => different.forEach(([own, source]) => own.save(source)) };
}

/**
 * @param {string} text
 * @returns {Progress}
 */
function parsed(text) {
  let other;
  try {
    other = Object(JSON.parse(text));
  } catch {
    throw new Error("This is not a progress file: it is not JSON.");
  }

  /** @type {(part: any, isGood: (value: unknown) => boolean) => boolean} */
  const hasOnly = (part, isGood) => typeof part === "object" && part !== null && Object.values(part).every(isGood);
  const isText = (/** @type {unknown} */ value) => typeof value === "string";
  const isGood = hasOnly(other.solved, (mark) => typeof mark === "boolean") && hasOnly(other.code, isText)
    && hasOnly(other.earlier ?? {}, (sources) => Array.isArray(sources) && sources.every(isText));
  if (!isGood) throw new Error("This is not a progress file from this course.");
  return other;
}

/** The name of an entry that has all progress as one value. */
const WHOLE = "quipu-course";

// Such an entry is split into the entries above, and goes once they are saved. A damaged one stays.
attempt((storage) => {
  const whole = storage.getItem(WHOLE);
  if (whole === null) return;
  imported(whole);
  if (read("language") === undefined) chooseLanguage(parsed(whole).language ?? "javascript");
  if (isSaved()) storage.removeItem(WHOLE);
});
