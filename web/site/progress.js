// @ts-check
// The reader's progress, kept in the browser: solved tasks, own code, and the chosen language.

/** @typedef {{ solved: Record<string, boolean>, code: Record<string, string>, language: "javascript" | "python" }} Kept */

const KEY = "quipu-course";
let kept = load();

/** @returns {Kept} */
function load() {
  try {
    return read(localStorage.getItem(KEY) ?? "{}");
  } catch {
    return { solved: {}, code: {}, language: "javascript" };
  }
}

/**
 * @param {string} text
 * @returns {Kept}
 */
function read(text) {
  return { solved: {}, code: {}, language: "javascript", ...JSON.parse(text) };
}

/** @param {Partial<Kept>} change */
function save(change) {
  kept = { ...kept, ...change };
  try {
    localStorage.setItem(KEY, JSON.stringify(kept));
  } catch {
    // Some browsers keep nothing for pages from a file. The course works without it.
  }
}

export const isSolved = (/** @type {string} */ task) => kept.solved[task] === true;

/** @param {string} task */
export function solve(task) {
  save({ solved: { ...kept.solved, [task]: true } });
  dispatchEvent(new Event("solved"));
}

export const language = () => kept.language;
export const chooseLanguage = (/** @type {Kept["language"]} */ language) => save({ language });

/**
 * @param {string} task
 * @param {string} language
 * @returns {string | undefined}
 */
export const ownCode = (task, language) => kept.code[`${task} ${language}`];

/**
 * @param {string} task
 * @param {string} language
 * @param {string} source
 */
export const keepCode = (task, language, source) => save({ code: { ...kept.code, [`${task} ${language}`]: source } });

/** Returns everything as text, for a file. */
export const exported = () => `${JSON.stringify(kept, null, 2)}\n`;

/**
 * Adds the progress of a file. What is solved here or there is solved. Code of the file is taken where there is none yet.
 * @param {string} text
 * @returns the code that differs; `replace` takes it from the file, too
 * @throws {Error} if the text is no progress of this course
 */
export function imported(text) {
  /** @type {Kept} */
  let other;
  try {
    // A file without the parts of `Kept` is something else.
    other = Object(JSON.parse(text));
  } catch {
    throw new Error("This is not a progress file: it is not JSON.");
  }
  const isGood = (/** @type {any} */ part, /** @type {string} */ kind) => typeof part === "object" && part && Object.values(part).every((value) => typeof value === kind);
  if (!isGood(other.solved, "boolean") || !isGood(other.code, "string")) throw new Error("This is not a progress file from this course.");
  const solved = Object.fromEntries(Object.entries(other.solved).filter(([, isSolved]) => isSolved));
  const different = Object.keys(other.code).filter((name) => kept.code[name] !== undefined && kept.code[name] !== other.code[name]);
  save({ solved: { ...kept.solved, ...solved }, code: { ...other.code, ...kept.code } });
  dispatchEvent(new Event("solved"));
  return { solved: Object.keys(solved).length, different, replace: () => save({ code: { ...kept.code, ...other.code } }) };
}
