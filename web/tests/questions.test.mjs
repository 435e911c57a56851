// @ts-check
// The manual shows the short answers of the course. With QUIPU_MANUAL=write, this test rewrites them there.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";

const ANSWERS = new URL("../site/pages/answers.js", import.meta.url);
const PAGE = new URL("../../docs/harness/course.md", import.meta.url);
const GENERATED = /(?<=<!-- Generated from web\/site\/pages\/answers.js. -->\n)[^]*(?=<!-- End of the generated answers. -->)/;

/**
 * Returns the manual's section for one question.
 * @param {string} source its entry in `QUESTIONS`, as text, because that module loads only in a browser
 */
function section(source) {
  const field = (/** @type {string} */ name) => source.match(new RegExp(`\\b${name}: "([^"]+)"`))?.[1];
  const [question, short, recipe] = ["question", "short", "recipe"].map(field);
  assert.ok(question && short, source);

  const link = recipe ? `[A tested recipe](../server/counting.md#${recipe}) builds this on Quipu's server.\n` : "";
  return `### ${question}\n\n${short.replaceAll(". ", ".\n")}\n${link}\n`;
}

test("the manual has the short answers of the course", () => {
  const entries = readFileSync(ANSWERS, "utf8").split(/^ +id: /m).slice(1);
  assert.notEqual(entries.length, 0);

  const page = readFileSync(PAGE, "utf8");
  assert.match(page, GENERATED);
  const expected = page.replace(GENERATED, () => `\n${entries.map(section).join("")}`);

  if (process.env.QUIPU_MANUAL === "write") writeFileSync(PAGE, expected);
  else assert.equal(page, expected, "run this test with QUIPU_MANUAL=write");
});
