// @ts-check
// Tasks are folders of `crates/quipu-lessons/topics`, and lessons rows of a table in Rust. This module reads both, for the page and for tests.

import { existsSync, readFileSync, readdirSync } from "node:fs";
import { basename, extname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { PARTS } from "./outline.mjs";

const FOLDER = fileURLToPath(new URL("../../crates/quipu-lessons/topics", import.meta.url));
const LESSONS = new URL("../../crates/quipu-lessons/src/lesson.rs", import.meta.url);
/** @type {Record<string, string>} */
const LANGUAGES = { ".js": "javascript", ".py": "python", ".go": "go", ".rs": "rust" };

/**
 * Returns the lessons of `quipu learn` in their order.
 * @returns {import("./types.d.ts").Lesson[]}
 */
export function readLessons() {
  const rows = readFileSync(LESSONS, "utf8").matchAll(/^ {4}\d+ (\w+) \w+ \w+ "([^"]+)" "([^"]+)" "([^"]+)";$/gm);
  return [...rows].map(([, part, name, title, summary]) => ({ part: part.toLowerCase(), name, title, summary }));
}

/**
 * Returns the name of a task in addresses, which is that of its lesson. Its directory and saved progress keep the former name.
 * @param {string} name
 */
const slugOf = (name) => readFileSync(LESSONS, "utf8").match(new RegExp(`\\("${name}", "([\\w-]+)"\\)`))?.[1] ?? name;

/**
 * Returns all tasks in the order of the course.
 * @returns {import("./types.d.ts").Task[]}
 */
export function readTasks() {
  const place = PARTS.flatMap(({ items }) => items);
  return place.filter((name) => existsSync(join(FOLDER, slugOf(name), "task.json"))).map(readTask);
}

/**
 * @param {string} name
 * @returns {import("./types.d.ts").Task}
 */
function readTask(name) {
  const folder = join(FOLDER, slugOf(name));
  const read = (/** @type {string} */ file) => readFileSync(join(folder, file), "utf8");
  const part = PARTS.find(({ items }) => items.includes(name))?.id;
  if (!part) throw new Error(`${name} has no place in tasks/outline.json`);
  const task = { ...JSON.parse(read("task.json")), name, slug: slugOf(name), part, ...sections(name, read("text.md")), start: {}, solution: {} };
  for (const file of readdirSync(folder)) {
    const language = LANGUAGES[extname(file)];
    if (language && /^(start|solution)\./.test(file)) task[basename(file, extname(file))][language] = read(file);
  }
  return task;
}

/** The sections of a text after its problem, and the fields that they become. */
const SECTIONS = { Task: "task", Hints: "hints", Solution: "why", Built: "built", Interview: "say", Limits: "limits" };

/**
 * Splits a text into its title, the problem, and its sections, as HTML.
 * @param {string} name
 * @param {string} text
 */
function sections(name, text) {
  const [problem, ...rest] = text.replace(/^# (.*)\n/, "").split(/^## /m);
  const named = Object.fromEntries(rest.map((section) => {
    const end = section.indexOf("\n");
    return [section.slice(0, end), section.slice(end).trim()];
  }));
  const found = Object.entries(SECTIONS).map(([heading, field]) => {
    const section = named[heading];
    if (!section) throw new Error(`${name}/text.md lacks the section ${heading}`);
    return [field, field === "hints" ? section.split(/\n?^- /m).slice(1).map(hint) : html(section)];
  });
  return { title: text.match(/^# (.*)/)?.[1], problem: html(problem), ...Object.fromEntries(found) };
}

/**
 * Returns a hint as HTML for each language of the page: its common text, followed by the item for that language.
 * @param {string} text
 */
function hint(text) {
  const [common, ...items] = text.split(/^ +- (?=(?:js|python|go|rust): )/m);
  const withItem = (/** @type {string} */ label) =>
    [common, ...items.filter((item) => item.startsWith(label)).map((item) => item.slice(label.length))].map((part) => `<p>${inline(part)}</p>`).join("");
  return { javascript: withItem("js: "), python: withItem("python: ") };
}

/**
 * Turns the few forms of Markdown that tasks use into HTML: paragraphs, lists, and the inline forms. Paragraphs that
 * begin with `(terminal)` are left out.
 * @param {string} text
 */
function html(text) {
  const block = (/** @type {string} */ lines) => lines.startsWith("- ")
    ? `<ul>${lines.split(/\n?^- /m).slice(1).map((item) => `<li>${inline(item)}</li>`).join("")}</ul>`
    : `<p>${inline(lines)}</p>`;
  const shown = text.trim().split(/\n\n+/).filter((lines) => !lines.startsWith("(terminal) "));
  return shown.map((lines) => block(lines.replace(/^\(browser\) /, ""))).join("");
}

/** @param {string} text */
function inline(text) {
  return text.trim()
    .replace(/&/g, "&amp;").replace(/</g, "&lt;")
    .replace(/`([^`]+)`/g, "<code>$1</code>")
    .replace(/\*\*([^*]+)\*\*/g, "<strong>$1</strong>")
    .replace(/\*([^*]+)\*/g, "<em>$1</em>");
}
