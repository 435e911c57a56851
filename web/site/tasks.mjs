// @ts-check
// Tasks are folders of `crates/quipu-lessons/tasks`, and lessons rows of a table in Rust. This module reads both, for the page and for tests.

import { readFileSync, readdirSync } from "node:fs";
import { basename, extname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { PARTS } from "./outline.mjs";

const FOLDER = fileURLToPath(new URL("../../crates/quipu-lessons/tasks", import.meta.url));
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
  const all = readdirSync(FOLDER).filter((name) => !extname(name)).map(readTask).sort((a, b) => place.indexOf(a.name) - place.indexOf(b.name));
  // Some tasks have the same solution. Its programs in Go and Rust are kept once.
  const solutionOf = (/** @type {string | undefined} */ name) => all.find((task) => task.name === name)?.solution;
  return all.map((task) => ({ ...task, solution: { ...solutionOf(task.sameSolution), ...task.solution } }));
}

/**
 * @param {string} name
 * @returns {import("./types.d.ts").Task}
 */
function readTask(name) {
  const folder = join(FOLDER, name);
  const read = (/** @type {string} */ file) => readFileSync(join(folder, file), "utf8");
  const part = PARTS.find(({ items }) => items.includes(name))?.id;
  if (!part) throw new Error(`${name} has no place in tasks/outline.json`);
  const task = { ...JSON.parse(read("task.json")), name, slug: slugOf(name), part, ...sections(name, read("text.md")), start: {}, solution: {} };
  for (const file of readdirSync(folder)) {
    const language = LANGUAGES[extname(file)];
    if (language) task[basename(file, extname(file))][language] = read(file);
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
    return [field, field === "hints" ? section.split(/\n?^- /m).slice(1).map(inline) : html(section)];
  });
  return { title: text.match(/^# (.*)/)?.[1], problem: html(problem), ...Object.fromEntries(found) };
}

/**
 * Turns the few forms of Markdown that tasks use into HTML: paragraphs, lists, and the inline forms.
 * @param {string} text
 */
function html(text) {
  const block = (/** @type {string} */ lines) => lines.startsWith("- ")
    ? `<ul>${lines.split(/\n?^- /m).slice(1).map((item) => `<li>${inline(item)}</li>`).join("")}</ul>`
    : `<p>${inline(lines)}</p>`;
  return text.trim().split(/\n\n+/).map(block).join("");
}

/** @param {string} text */
function inline(text) {
  return text.trim()
    .replace(/&/g, "&amp;").replace(/</g, "&lt;")
    .replace(/`([^`]+)`/g, "<code>$1</code>")
    .replace(/\*\*([^*]+)\*\*/g, "<strong>$1</strong>")
    .replace(/\*([^*]+)\*/g, "<em>$1</em>");
}
