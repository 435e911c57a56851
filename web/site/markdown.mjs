// @ts-check
// Converts the few forms of Markdown that the course's texts use to HTML.

/** A step of a worked example: its time in the figure, its sentences, and what the figure shows then. */
const STEP = /^\*\*(\d+) ms:\*\* ([^]*?)(?:\n +\((.*)\))?$/;

/**
 * Splits a text into its title, the paragraphs before the first section, and the sections by heading.
 * @param {string} text
 */
export function split(text) {
  const [head, ...rest] = text.replace(/^# .*\n/, "").split(/^## /m);
  const sections = Object.fromEntries(rest.map((section) => {
    const end = section.indexOf("\n");
    return [section.slice(0, end), section.slice(end).trim()];
  }));
  return { title: text.match(/^# (.*)/)?.[1] ?? "", head: head.trim(), sections };
}

/**
 * Converts paragraphs, lists and fenced text. Paragraphs that begin with `(terminal)` are left out.
 * @param {string} text
 */
export function html(text) {
  const shown = text.trim().split(/\n\n+/).filter((lines) => !lines.startsWith("(terminal) "));
  return shown.map((lines) => block(lines.replace(/^\(browser\) /, ""))).join("");
}

/** Returns the items of a list. */
export const items = (/** @type {string} */ list) => list.split(/\n?^- /m).slice(1);

/**
 * Returns the steps of all worked examples in a text.
 * @param {string} text
 */
export function steps(text) {
  return text.split(/\n\n+/).flatMap(items).flatMap((item) => {
    const [, at, words, facts] = item.match(STEP) ?? [];
    return at ? [{ at: Number(at), words, facts: facts?.split("; ") ?? [] }] : [];
  });
}

/** @param {string} lines */
function block(lines) {
  if (lines.startsWith("```")) return `<pre tabindex="0"><code>${escape(lines.split("\n").slice(1, -1).join("\n"))}</code></pre>`;
  if (!lines.startsWith("- ")) return `<p>${inline(lines)}</p>`;

  const example = steps(lines);
  if (example.length > 0) return `<ol class="example">${example.map(step).join("")}</ol>`;
  return `<ul>${items(lines).map((item) => `<li>${inline(item)}</li>`).join("")}</ul>`;
}

/** @param {ReturnType<typeof steps>[number]} step */
function step({ at, words, facts }) {
  const button = `<button type="button" data-at="${at}" title="Show this moment in the figure">${at} ms</button>`;
  const shown = facts.map((fact) => `<span>${inline(fact)}</span>`).join(" ");
  return `<li>${button}<div>${inline(words)} <div class="facts">${shown}</div></div></li>`;
}

/**
 * Converts code, emphasis, and links to topics.
 * @param {string} text
 */
export function inline(text) {
  return escape(text.trim())
    .replace(/`([^`]+)`/g, "<code>$1</code>")
    .replace(/\*\*([^*]+)\*\*/g, "<strong>$1</strong>")
    .replace(/\*([^*]+)\*/g, "<em>$1</em>")
    .replace(/\[([^\]]+)\]\([^)]*\/([\w-]+)\/text\.md\)/g, '<a href="#/$2">$1</a>');
}

const escape = (/** @type {string} */ text) => text.replace(/&/g, "&amp;").replace(/</g, "&lt;");
