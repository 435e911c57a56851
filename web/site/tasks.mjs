// @ts-check
// Reads the topics and challenges of `crates/quipu-lessons`, for the page and for tests.

import { existsSync, readFileSync, readdirSync } from "node:fs";

import { html, inline, items, split } from "./markdown.mjs";
import { TOPICS } from "./outline.mjs";

const CRATE = new URL("../../crates/quipu-lessons/", import.meta.url);
const EXTENSIONS = { javascript: "js", python: "py", go: "go", rust: "rs" };

/** The sections of a task, and the fields that they become. */
const SECTIONS = { Task: "task", Hints: "hints", Solution: "why", Built: "built", Interview: "say", Limits: "limits" };

/**
 * The workloads of the challenges whose directory has another name.
 * @type {Record<string, string>}
 */
const WORKLOADS = { counter: "g-counter", txn: "txn-rw-register" };

const read = (/** @type {string} */ path) => readFileSync(new URL(path, CRATE), "utf8");
const has = (/** @type {string} */ topic, /** @type {string} */ file) => existsSync(new URL(`topics/${topic}/${file}`, CRATE));

/** Returns the parts of a topic's text, in Markdown. */
export const readText = (/** @type {string} */ topic) => split(read(`topics/${topic}/text.md`));

/**
 * Returns the topics that have a task, in order.
 * @returns {import("./types.d.ts").Task[]}
 */
export function readTasks() {
  return TOPICS.filter(({ name }) => has(name, "task.json")).map(({ name, formerly, part }) => {
    const definition = JSON.parse(read(`topics/${name}/task.json`));
    const programs = (/** @type {string} */ stem) =>
      Object.fromEntries(Object.entries(EXTENSIONS).map(([language, extension]) => [language, read(`topics/${name}/${stem}.${extension}`)]));
    return {
      ...definition, name: formerly ?? name, slug: name, part, ...teaching(name), ...taskSections(name),
      messages: messages(definition.options.workload), start: programs("start"), solution: programs("solution"),
    };
  });
}

/**
 * Returns the lesson of each topic, in order.
 * @returns {import("./types.d.ts").Lesson[]}
 */
export function readLessons() {
  return TOPICS.map(({ name, part, summary }) => {
    const lesson = { part, name, title: readText(name).title, summary };
    return has(name, "task.json") ? lesson : { ...lesson, text: teaching(name), figure: figure(name) };
  });
}

/**
 * Returns the challenges of Gossip Glomers, in order.
 * @returns {import("./types.d.ts").Challenge[]}
 */
export function readChallenges() {
  const paths = readdirSync(new URL("challenges", CRATE), { recursive: true, encoding: "utf8" });
  return paths.filter((path) => /\/\d\w?\.md$/.test(path)).map((path) => {
    const [family, name] = path.split(/[/.]/);
    const { title, head, sections } = split(read(`challenges/${path}`));
    const shown = ["The idea", "Task", "Goals"].map((heading) => `<h2>${heading}</h2>${html(sections[heading])}`);
    return { name, title, text: html(head) + shown.join(""), messages: messages(WORKLOADS[family] ?? family) };
  }).sort((a, b) => a.name.localeCompare(b.name));
}

/**
 * Returns all that a topic says before its task.
 * @param {string} name
 * @returns {import("./types.d.ts").Teaching}
 */
function teaching(name) {
  const { title, head, sections } = readText(name);
  const [needs, ...problem] = head.split("\n\n");
  const explanation = Object.entries(sections).filter(([heading]) => !(heading in SECTIONS)).map(([heading, body]) => ({ heading, body: html(body) }));
  return { title, needs: html(needs), problem: html(problem.join("\n\n")), explanation };
}

/** @param {string} name */
function taskSections(name) {
  const { sections } = readText(name);
  return Object.fromEntries(Object.entries(SECTIONS).map(([heading, field]) => {
    const section = sections[heading];
    if (!section) throw new Error(`${name}/text.md lacks the section ${heading}`);
    return [field, field === "hints" ? items(section).map(hint) : html(section)];
  }));
}

/**
 * Returns the manual's section on a workload. Where that refers to the rules for changes, they follow in place.
 * @param {string} workload
 */
function messages(workload) {
  const { sections } = split(read("../quipu-harness/src/workload/messages.md"));
  const [before, after] = sections[workload].split("\n(see `changes`)");
  const legend = "`>` marks a request, and `<` its reply. The runtime handles `msg_id` and `in_reply_to`.";
  return html(legend) + html(after ? `${before}${after}\n\n${sections.changes}` : before);
}

/**
 * Returns the figure of a topic without a task. It borrows the programs of tasks, or has its own.
 * @param {string} name
 * @returns {import("./types.d.ts").Figure}
 */
function figure(name) {
  const definition = JSON.parse(read(`topics/${name}/figure.json`));
  const program = (/** @type {string} */ version, /** @type {string} */ exported) =>
    ({ javascript: definition.borrows ? read(`topics/${definition.borrows[version]}`) : script(name, exported) });
  return { ...definition, start: program("start", "broken"), solution: program("solution", "fixed") };
}

/**
 * Turns one export of a `figure.js` into a plain script, which the engine runs. Each import and export there is one line.
 * @param {string} name
 * @param {string} exported
 */
function script(name, exported) {
  const own = read(`topics/${name}/figure.js`).replace(`export const ${exported}`, "const node").replace(/^(import|export) .*/gm, "");
  return read("topics/figures.js").replace(/^export /gm, "") + own;
}

/**
 * Returns a hint as HTML for each language of the page: its common text, followed by the item for that language.
 * @param {string} text
 */
function hint(text) {
  const [common, ...variants] = text.split(/^ +- (?=(?:js|python|go|rust): )/m);
  const withItem = (/** @type {string} */ label) =>
    [common, ...variants.filter((item) => item.startsWith(label)).map((item) => item.slice(label.length))].map((part) => `<p>${inline(part)}</p>`).join("");
  return { javascript: withItem("js: "), python: withItem("python: ") };
}
