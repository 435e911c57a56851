// @ts-check
// The interview questions agree with their measurements, and with the manual. With QUIPU_MANUAL=write, the manual is rewritten.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import content from "../../crates/quipu-lessons/topics/questions.json" with { type: "json" };
import { BUCKETS, SKETCH_BYTES, VIEWERS, countViewers } from "../site/pages/figures.js";

const PAGE = new URL("../../docs/harness/course.md", import.meta.url);
const GENERATED = /(?<=<!-- Generated from crates\/quipu-lessons\/topics\/questions.json. -->\n)[^]*(?=<!-- End of the generated answers. -->)/;

/**
 * Returns the manual's section for one question.
 * @param {{ question: string, short: string, recipe?: string }} entry
 */
function section({ question, short, recipe }) {
  const link = recipe ? `[A tested recipe](../server/counting.md#${recipe}) builds this on Quipu's server.\n` : "";
  return `### ${question}\n\n${short.replaceAll(". ", ".\n")}\n${link}\n`;
}

test("the manual has the short answers of the course", () => {
  const page = readFileSync(PAGE, "utf8");
  assert.match(page, GENERATED);
  const expected = page.replace(GENERATED, () => `\n${content.questions.map(section).join("")}`);

  if (process.env.QUIPU_MANUAL === "write") writeFileSync(PAGE, expected);
  else assert.equal(page, expected, "run this test with QUIPU_MANUAL=write");
});

test("the answer on unique viewers names the size and the error of the HyperLogLog that the page measures", async () => {
  const { question, choices: [[, how, cost]] } = /** @type {typeof content.questions[0]} */ (content.questions.find(({ id }) => id === "viewers"));
  const error = 1.04 / Math.sqrt(BUCKETS);
  assert.ok(question.includes("a hundred million") && VIEWERS === 1e8);
  assert.ok(how.includes(`${BUCKETS.toLocaleString("en")} buckets`), how);
  assert.ok(cost.includes(`about ${Math.round(100 * error)} %`) && cost.includes(`${(SKETCH_BYTES / 1000).toFixed(1)} kB`), cost);

  const estimates = [await countViewers(1), await countViewers(2)];
  assert.notEqual(estimates[0], estimates[1]);
  for (const estimate of estimates) assert.ok(Math.abs(estimate / VIEWERS - 1) < 3 * error, `${estimate}`);
});
