// @ts-check
// Runs every start, every solution and every attempt (`attempts.mjs`) in every task, and compares the verdicts with `verdicts.txt`.
//
// `node tests/full/verdicts.test.mjs write` writes the table anew. Whoever changes it reads the difference: a new mark under a task means
// that another program solves it.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import { readTasks } from "../../site/tasks.mjs";
import { attempts } from "../attempts.mjs";
import { SEEDS, solves } from "../judge.mjs";

const FILE = new URL("verdicts.txt", import.meta.url);
const [SOLVES, FAILS] = ["x", "."];

// The order of the course may change.
const tasks = readTasks().sort((one, other) => (one.name < other.name ? -1 : 1));

/** All programs: `task` is the one that a program is meant for, and `solves` what it must do there. */
const programs = [
  ...tasks.flatMap(({ name, start, solution }) => [
    { task: name, does: "start", solves: false, source: start.javascript },
    { task: name, does: "solution", solves: true, source: solution.javascript },
  ]),
  ...attempts,
];

/**
 * Returns the row of a program: a mark for each task.
 * @param {typeof programs[number]} program
 */
async function row({ task, does, source }) {
  let marks = "";
  for (const tried of tasks) marks += ` ${(await solves(source, tried)) ? SOLVES : FAILS}`;
  return `${marks}  ${task}: ${does}`;
}

const letter = (/** @type {number} */ place) => String.fromCharCode(97 + place);
const head = [
  `${SOLVES} the program solves the task in ${SEEDS} runs, ${FAILS} it does not`, "",
  ...tasks.map(({ name }, place) => `${letter(place)} ${name}`), "",
  tasks.map((_, place) => ` ${letter(place)}`).join(""),
];

if (process.argv[2] === "write") {
  const rows = [];
  for (const program of programs) rows.push(await row(program));
  writeFileSync(FILE, `${[...head, ...rows].join("\n")}\n`);
} else {
  const expected = readFileSync(FILE, "utf8").trimEnd().split("\n");
  test("the table has a row for each program", () => {
    assert.deepEqual(expected.slice(0, head.length), head);
    assert.equal(expected.length, head.length + programs.length);
  });
  for (const [place, program] of programs.entries()) {
    const { task, does, solves: isRight } = program;
    test(`${task}: ${does}`, async () => {
      const found = await row(program);
      assert.equal(found, expected[head.length + place]);
      assert.equal(found[1 + 2 * tasks.findIndex(({ name }) => name === task)], isRight ? SOLVES : FAILS, `it must ${isRight ? "" : "not "}solve its task`);
    });
  }
}
