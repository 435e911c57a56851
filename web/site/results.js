// @ts-check
// The results of one run, of a check, and of many runs.

import { h, svg } from "./dom.js";
import { counted } from "./options.js";
import { inline } from "./reference.js";
import { openApart } from "./shield.js";
import { table } from "./table.js";

/**
 * @typedef {import("./types.d.ts").Grade} Grade
 * @typedef {import("./types.d.ts").Report} Report
 * @typedef {import("./types.d.ts").Problem} Problem
 */

/** The largest number of errors or refused requests in a list. */
const LISTED = 6;

const WRONG_EXECUTION = "Wrong in a short execution";

/** Rates near 0 and 100 % have a decimal. */
const percent = (/** @type {number} */ share) => `${Number((share * 100).toFixed(share < 0.1 || share > 0.9 ? 1 : 0))} %`;
const thousands = (/** @type {number} */ count) => count.toLocaleString("en");

/**
 * The verdict of one run: what is wrong and why, then the measurements and what the nodes have printed.
 * @param {Report} report
 */
export function runResult({ valid, late, summary, page, console: printed, problem, uncaught, refused, required, replies }) {
  if (problem) return problemResult(problem);
  const lines = summary.map((line) => line.match(/^(.*?)\s{2,}(.*)$/s)?.slice(1) ?? [line, ""]);
  const find = (/** @type {string} */ name) => lines.find(([title]) => title === name)?.[1];
  const [found, cause] = ["workload", "cause"].map(find);
  const isExplained = (uncaught ?? []).length > 0 || (refused ?? []).length > 0;
  return h("div", { class: "result" },
    late ? verdict("slow", "Correct in this run, but too slow") : verdict(valid ? "good" : "bad", valid ? "Correct in this run" : "Wrong"),
    silence(refused, replies),
    uncaughtErrors(uncaught), refusals(refused, required),
    late ? lateness(late) : [!valid && found && h("p", {}, sentence(found)), cause && h("p", {}, h("b", {}, "Cause: "), inline(sentence(cause)))],
    printed.length > 0 && h("details", { class: "printed", open: !isExplained }, h("summary", {}, `Console: ${counted(printed.length, "line")}`),
      h("pre", { tabindex: "0" }, printed.slice(0, 200).map(({ node, at, text }) => `${at.toFixed(0).padStart(6)} ms  ${node}  ${text}\n`))),
    h("details", {}, h("summary", {}, "Measurements"),
      h("dl", { class: "summary" }, lines.filter(([title]) => !["stats", "workload", "cause", "lesson"].includes(title)).map(([title, text]) => [h("dt", {}, title), h("dd", {}, text)]))),
    page && wholeRun(page));
}

/**
 * The verdict of a check, without its story and its findings.
 * @param {Grade} grade
 */
export function checkResult(grade) {
  const { verdict: kind, runs, report, problem } = grade;
  if (problem) return problemResult(problem);
  if (kind === "wrong" && report) return runResult(report);
  if (kind === "wrong") return h("div", { class: "result" }, verdict("bad", WRONG_EXECUTION));
  if (kind === "solved") return h("div", { class: "result" }, verdict("good", "Correct in every check"), covered(grade));
  return h("div", { class: "result" }, kind === "slow" ? verdict("slow", "Correct, but too slow") : verdict("bad", "Not solved yet"),
    report?.late && lateness(report.late), kind === "slow" && h("p", {}, `With more time, the node passes ${counted(runs, "run")}.`));
}

/** Lists the executions, runs and scenes that a solution has passed.
 * @param {Grade} grade
 */
function covered({ coverage = [], runs, assessment }) {
  const scenes = assessment?.scenes ? ` and ${counted(assessment.scenes, "scripted test")}` : "";
  const clauses = [...coverage, `no failure in ${counted(runs, "run")} with random requests${scenes}`];
  return h("ul", { class: "coverage", "aria-label": "Coverage of the check" }, clauses.map((clause) => h("li", {}, sentence(clause))));
}

/** @param {import("./types.d.ts").Lateness} late */
function lateness({ needed, deadline }) {
  return h("p", { class: "lateness" }, `The nodes needed ${needed} s after the load to show all updates. The deadline is ${deadline} s.`);
}

/**
 * Names the requests that the node answers nowhere, not even by an error.
 * @param {import("./types.d.ts").Refused[]} [refused]
 * @param {string[]} [replies] the types of all replies
 */
function silence(refused = [], replies = ["error"]) {
  const kinds = new Set(refused.map(({ kind }) => kind.replace(" at the end", "")));
  const silent = [...kinds].filter((kind) => !replies.includes(`${kind}_ok`) && !replies.includes("error"));
  if (silent.length === 0) return null;
  const whom = replies.length === 0 ? ["never replies"] : ["never answers ", silent.map((kind, index) => [index > 0 && ", ", h("code", {}, kind)])];
  return h("p", {}, h("b", {}, "Your node ", whom, "."), " Each request needs a call to ", h("code", {}, "cx.reply"), ".");
}

/** A sentence from a phrase. Names of nodes stay small.
 * @param {string} text
 */
const sentence = (text) => `${/^n\d/.test(text) ? text[0] : text[0].toUpperCase()}${text.slice(1)}${/[.?!]$/.test(text) ? "" : "."}`;

/**
 * The errors of stores that the learner's code did not catch. Their messages say what to do.
 * @param {Problem[]} [errors]
 */
export function uncaughtErrors(errors = []) {
  if (errors.length === 0) return null;
  return h("div", { class: "uncaught" },
    h("p", {}, h("b", {}, "Your code does not catch these store errors."), " Each one makes its request fail."),
    h("ul", {}, errors.slice(0, LISTED).map(({ line, message, count = 1 }) => {
      return h("li", {}, line && h("b", {}, `Line ${line}: `), inline(message), count > 1 && ` (${thousands(count)} times)`);
    })));
}

/**
 * The requests that nodes have not served in time. A node that serves nobody would never count wrongly.
 * @param {import("./types.d.ts").Refused[]} [refused]
 * @param {number} [required]
 */
export function refusals(refused = [], required = 0.95) {
  if (refused.length === 0) return null;
  return h("div", { class: "refused" },
    h("p", {}, h("b", {}, "Your nodes do not serve all clients.")),
    h("ul", {}, refused.slice(0, LISTED).map(({ node, kind, asked, served }) => {
      return h("li", {}, h("code", {}, kind), ` on ${node}: ${thousands(asked - served)} of ${counted(asked, "request")} refused, not answered within a second, or not sent because the client was still waiting.`);
    })),
    h("p", {}, `That counts as a failure: a refused like is never counted. Each node must serve ${percent(required)} of each kind of request.`));
}

/** An error that ended the run, with its line.
 * @param {Problem} problem
 */
export function problemResult({ line, message, node }) {
  return h("div", { class: "result" }, verdict("bad", line ? `Error in line ${line}` : "The code cannot run"),
    h("p", {}, inline(sentence(message)), node && ` This happened on ${node}.`));
}

/**
 * The measurements of a task's trials, and the laws, goals and requirements that the node misses.
 * @param {import("./types.d.ts").Assessment} assessment
 * @param {import("./dom.js").Child} lead the sentence above the reasons
 */
export function findings({ unmet, table: measured }, lead) {
  return h("div", { class: "findings" },
    measured && table(measured.columns, measured.rows, "Measurements of each counter"),
    unmet.length > 0 && h("section", { class: "refused unmet", "aria-label": "Requirements of the task" },
      h("p", {}, lead), h("ul", {}, unmet.map((reason) => h("li", {}, inline(reason))))));
}

/** Follows many runs: the failure rate with its 95 % interval, which narrows with each run. */
export class ManyRuns {
  /** @param {number} seeds */
  constructor(seeds) {
    this.seeds = seeds;
    this.began = performance.now();
    /** @type {{ done: number, rate: number, low: number, high: number }[]} */
    this.points = [];
    this.words = h("p", { class: "rate", "aria-busy": "true" }, "Starting …");
    this.top = h("span", {}, "100 %");
    this.chart = svg("svg", { viewBox: `0 0 ${seeds} 1`, preserveAspectRatio: "none" });
    this.element = h("div", { class: "result" }, this.words,
      h("div", { class: "chart", "aria-hidden": "true" }, this.top, this.chart, h("span", {}, "0 %"), h("span", {}, counted(seeds, "run"))));
  }

  /** @param {import("./types.d.ts").Progress} progress */
  progress({ done, failed, low, high }) {
    this.points.push({ done, rate: failed / done, low, high });
    this.words.replaceChildren(h("b", {}, failed === 0 ? "No failure" : `${thousands(failed)} failed`),
      ` in ${thousands(done)} runs. The failure rate is between ${percent(low)} and ${percent(high)}.${this.timeLeft(done)}`);
    this.draw(Math.min(1, high * 2.5));
  }

  /** Says how long the other runs will take, unless they end soon.
   * @param {number} done
   */
  timeLeft(done) {
    const seconds = ((performance.now() - this.began) / 1000) * (this.seeds / done - 1);
    if (seconds < 10) return "";
    return ` About ${seconds < 90 ? `${Math.ceil(seconds / 10) * 10} seconds` : counted(Math.round(seconds / 60), "minute")} left.`;
  }

  /** Draws the interval as a band and the rate as a line, up to the rate `top`.
   * @param {number} top
   */
  draw(top) {
    const at = (/** @type {"rate" | "low" | "high"} */ name) => (/** @type {typeof this.points[0]} */ point) => `${point.done} ${1 - Math.min(1, point[name] / top)}`;
    const band = [...this.points.map(at("high")), ...this.points.map(at("low")).reverse()];
    this.top.textContent = percent(top);
    this.chart.replaceChildren(svg("path", { class: "band", d: `M${band.join("L")}Z` }), svg("path", { class: "line", d: `M${this.points.map(at("rate")).join("L")}` }));
  }

  /** Shows the verdict, and what the first failing run says about the code.
   * @param {import("./types.d.ts").Explored} found
   * @param {Grade | null} grade The check of a node without a wrong run. The node is called correct only if the check agrees.
   */
  finish(found, grade) {
    const problem = found.problem ?? grade?.problem;
    if (problem) return this.element.replaceChildren(problemResult(problem));
    this.progress(found);
    this.words.removeAttribute("aria-busy");
    const share = `${percent(found.failed / found.done)} of the runs`;
    if (!grade) this.element.prepend(verdict("bad", `${found.unanswered === found.failed ? "No answer in time" : "Wrong"} in ${share}`));
    else if (grade.verdict === "wrong") this.element.prepend(verdict("bad", grade.report ? "Wrong in the run that failed before" : WRONG_EXECUTION));
    else if (found.failed > 0) this.element.prepend(verdict("slow", `${grade.verdict === "unmet" ? "Too slow" : "Correct, but too slow"} in ${share}`));
    else if (grade.verdict !== "solved") this.element.prepend(...checkResult(grade).children);
    else this.element.prepend(verdict("good", `Correct in all ${thousands(found.done)} runs`), covered({ ...grade, runs: found.done }));
    if (found.first?.late) this.words.before(lateness(found.first.late));
    for (const part of [uncaughtErrors(found.first?.uncaught), refusals(found.first?.refused, found.first?.required)]) if (part) this.words.before(part);
  }
}

/**
 * @param {"good" | "slow" | "bad"} kind
 * @param {string} words
 */
function verdict(kind, words) {
  return h("p", { class: `verdict ${kind}`, role: "status" }, words);
}

/** Opens the page of a run, with its whole diagram, in a new tab.
 * @param {string} page
 */
export function wholeRun(page) {
  return h("button", { type: "button", class: "quiet", onclick: () => openApart(page, "A run of Quipu") }, "Open the whole run in a new tab");
}
