// @ts-check
// The editor of a task with its buttons, and beside it the task, the calls of a node and the results.

import { showInAddress } from "./address.js";
import { storyCluster } from "./cluster/index.js";
import { h, prose } from "./dom.js";
import { Draft, versionControls } from "./draft.js";
import { getEngine } from "./engine.js";
import { LANGUAGES } from "./options.js";
import { OwnCode, chooseLanguage, isSolved, language, solve } from "./progress.js";
import { reference } from "./reference.js";
import { ManyRuns, checkResult, findings, problemResult, runResult } from "./results.js";
import { downloadSheet, shareSheet } from "./sheets.js";
import { solvedPanel } from "./solved.js";
import { follow } from "./storage.js";
import { shortestPicture, shortestStory } from "./story.js";
import { broughtTo, find } from "./tasks.js";
import { withTerms } from "./terms.js";

/**
 * @typedef {import("./types.d.ts").Task} Task
 * @typedef {import("./types.d.ts").Language} Language
 * @typedef {import("./types.d.ts").Engine} Engine
 * @typedef {import("./types.d.ts").Grade} Grade
 */

/** Python runs more slowly, so fewer runs must do. */
const SEEDS = { javascript: 1000, python: 100 };

/** @type {Record<import("./types.d.ts").Stage, string>} */
const STAGES = {
  search: "Searching short executions …",
  runs: "Running tests with random requests …",
  scenes: "Checking the requirements of the task …",
  shrinking: "A run fails. Looking for the shortest failing run …",
};

export class Workbench {
  /**
   * The code in each language that has been shown.
   * @type {Map<Language, Draft>}
   */
  drafts = new Map();
  /**
   * The last test of the code in the editor: the run with a seed, or a check that tries this seed first.
   * @type {{ seed?: number, check?: boolean }}
   */
  lastRun = {};
  /** True until the first run of a link's code, if its author has seen a check. */
  repeatsCheck = false;
  isRunning = false;
  isStopped = false;
  /**
   * The seed of the last run that failed. A check tries it first.
   * @type {number | undefined}
   */
  failedSeed;
  /** Is called with the program of each run. */
  onran = (/** @type {{ language: Language, source: string }} */ _program) => {};

  /** Is called after the reader has chosen a language. */
  onlanguage = () => {};

  /**
   * @param {Task} task
   * @param {import("./types.d.ts").Shared} [shared] the content of the link that led here
   */
  constructor(task, shared) {
    this.task = task;
    this.path = `task/${task.slug}`;
    this.seed = shared?.seed ?? task.options.seed ?? 0;
    this.draft = this.draftIn(shared?.language ?? language(), shared?.source);
    if (shared?.source !== undefined) this.lastRun = { seed: shared.seed, check: shared.check };
    if (this.lastRun.check) [this.repeatsCheck, this.failedSeed] = [true, this.lastRun.seed];
    this.results = h("div", { class: "results", "aria-live": "polite" }, this.welcome());
    this.evidence = h("div", { class: "evidence" });
    this.once = h("button", { type: "button", class: "once", title: "Ctrl+Enter", onclick: (/** @type {MouseEvent} */ event) => this.pressRun(event) }, "Run");
    this.checks = h("button", { type: "button", class: "main", title: "Decides whether the task is solved", onclick: () => this.check() }, "Check");
    this.many = h("button", { type: "button", class: "many", title: "Measures the failure rate", onclick: () => this.runMany() });
    this.starts = h("div", { class: "choices" });
    this.versions = versionControls(() => this.draft);
    this.note = h("div", { class: "from-link" });
    const editor = h("div", { class: "editor" },
      h("div", { class: "bars" },
        h("div", { class: "bar" }, this.languages(), this.starts, this.versions.elements),
        h("div", { class: "bar" }, this.once, this.checks, this.many,
          shareSheet(this.path, () => this.shared, "The link contains your code and its last run or check. Anyone who opens it and clicks Run sees the same result."),
          downloadSheet(task, () => this.program))),
      this.note, this.draft.editor.element,
      h("p", { class: "hint keys" }, "Ctrl+Enter runs the code. Escape, then Tab leaves the editor."));
    // The editor is sticky within the desk. The figures stand outside it, so that the editor cannot slide over them.
    this.element = h("section", { class: "workbench", "aria-label": "Code and tests" },
      h("div", { class: "desk" }, this.brief(), editor, this.results), this.evidence);
    this.showStarts();
    this.showOrigin();
    follow(this.element, () => {
      this.drafts.forEach((draft) => draft.follow());
      this.versions.update();
    });
  }

  get program() {
    return this.draft.program;
  }

  /** The content of a link to this page. */
  get shared() {
    return { ...this.program, ...this.lastRun };
  }

  /**
   * @param {Language} name
   * @param {string} [linked] the code of a link
   */
  draftIn(name, linked) {
    /** @type {Draft} */
    const draft = this.drafts.get(name) ?? new Draft(this.task, name, { linked, onchange: () => draft === this.draft && this.changed(), onrun: () => this.runOnce() });
    this.drafts.set(name, draft);
    return draft;
  }

  /** The task and the reference, which stay beside the editor. */
  brief() {
    const { task, conditions, messages } = this.task;
    return h("div", { class: "brief" }, h("h2", {}, "Your task"), withTerms(prose(task)),
      h("div", { class: "lookup", role: "group", "aria-label": "Reference", tabindex: "0" },
        h("details", { class: "formats" }, h("summary", {}, "Message formats: the requests and their replies"), prose(messages)),
        h("details", { open: true }, h("summary", {}, "What a node can do"), this.reference())),
      h("p", { class: "hint" }, `The test: ${conditions}`));
  }

  /** The results before the first run. */
  welcome() {
    if (this.draft.isLinked) return h("p", { class: "empty welcome" }, "Click Run to see what the author of the link saw.");
    if (isSolved(this.task.name)) return h("div", {}, solvedPanel(this.task));
    if (this.repeatsCheck) return h("p", { class: "empty welcome" }, "Click Run to repeat the last check of this code.");
    return h("p", { class: "empty welcome" }, "Run the node as it is. It fails, and the story of the run shows how. Then fix it, and click Check.");
  }

  /** The calls that this task needs. */
  reference() {
    const { start, solution } = this.task;
    return reference(this.draft.language, start.javascript + (solution.javascript ?? ""));
  }

  /** The editor shows other code, so the last run and the address are no longer about it. */
  changed() {
    this.lastRun = {};
    this.repeatsCheck = false;
    showInAddress(this.path, null);
    this.showOrigin();
  }

  /** Says if the code comes from a link, and offers the reader's own. */
  showOrigin() {
    const { draft } = this;
    this.versions.update();
    this.note.replaceChildren();
    if (!draft.isLinked) return;

    this.note.append(h("p", {}, "This code comes from a link. It runs when you click Run, and cannot reach the network."));
    if (draft.own.source === undefined) return;
    this.note.append(h("p", {}, "If you edit it, it becomes yours, and your present code is kept as an earlier version."),
      h("button", { type: "button", class: "quiet", onclick: () => draft.leaveLink() }, "Back to my own code"));
  }

  languages() {
    /** @type {Language[]} */
    const names = ["javascript", "python"];
    const buttons = names.map((name) => h("button", { type: "button", "aria-pressed": String(name === this.draft.language), onclick: () => choose(name) }, LANGUAGES[name]));
    const choose = (/** @type {Language} */ name) => {
      chooseLanguage(name);
      if (name === this.draft.language) return;
      buttons.forEach((button, index) => button.setAttribute("aria-pressed", String(names[index] === name)));
      const hidden = this.draft;
      this.draft = this.draftIn(name);
      hidden.editor.element.replaceWith(this.draft.editor.element);
      this.changed();
      this.showStarts();
      this.element.querySelector(".reference")?.replaceWith(this.reference());
      this.onlanguage();
    };
    return h("div", { class: "choices", role: "group", "aria-label": "Language" }, buttons);
  }

  /** Buttons that load the start again, or the reader's code of an earlier task. */
  showStarts() {
    const { draft } = this;
    this.many.textContent = `Run ${SEEDS[draft.language].toLocaleString("en")}`;
    const button = (/** @type {string} */ title, /** @type {() => string | undefined} */ source) => {
      return h("button", { type: "button", class: "quiet", onclick: () => draft.replace(source() ?? "") }, title);
    };
    const codeOf = (/** @type {string} */ name) => OwnCode.of({ name }, draft.language).source;
    const earlier = broughtTo(this.task.name).find((name) => isSolved(name) && codeOf(name));
    this.starts.replaceChildren(button("Start over", () => draft.starter));
    if (earlier) this.starts.append(button(`My code from “${find(earlier)?.title}”`, () => codeOf(earlier)));
  }

  /**
   * The button turns into Stop, which the second click of a double click must not press.
   * @param {MouseEvent} event
   */
  pressRun({ detail: clicks }) {
    if (clicks < 2 || !this.isRunning) this.runOnce();
  }

  async runOnce() {
    if (this.repeatsCheck) return this.check();
    await this.busy(async (engine) => {
      const { program } = this;
      const options = { ...this.task.options, seed: this.seed++ };
      const result = await engine.test(program, options);
      this.results.replaceChildren(runResult(result));
      this.report(program, { seed: options.seed }, result.problem?.line ?? result.uncaught?.[0]?.line);
      this.reveal();
      await this.examine(engine, program, result.problem);
      if (result.valid && !this.results.querySelector(".unmet")) this.results.append(h("p", {}, "One correct run proves little. Click Check to see whether the task is solved."));
      if (result.valid || result.problem) return;
      this.failedSeed = options.seed;
      const search = h("p", { class: "hint" }, "Looking for the shortest failing run …");
      this.results.append(search);
      const shortest = await this.shortest(engine, program, options.seed);
      search.remove();
      this.explain(program, shortest);
    });
  }

  /** Decides whether the task is solved. */
  async check() {
    this.repeatsCheck = false;
    await this.busy(async (engine) => {
      const { program } = this;
      const waiting = h("p", { class: "empty" });
      this.results.replaceChildren(waiting);
      const onStage = (/** @type {keyof STAGES} */ stage) => {
        waiting.textContent = STAGES[stage] + (stage === "search" && program.language === "python" ? " Python takes a few seconds to start." : "");
      };
      const grade = await engine.check(program, this.task, { firstSeed: this.failedSeed, onStage });
      this.results.replaceChildren(checkResult(grade));
      await this.conclude(engine, program, grade, true);
    });
  }

  /** Measures the failure rate. A node without a wrong run is then checked. */
  async runMany() {
    const seeds = SEEDS[this.draft.language];
    await this.busy(async (engine) => {
      const { program } = this;
      const runs = new ManyRuns(seeds);
      this.results.replaceChildren(runs.element);
      const found = await engine.explore(program, this.task.options, seeds, (progress) => runs.progress(progress), false);
      const seed = found.firstFailure ?? undefined;
      const isCorrect = !found.problem && found.done >= seeds && found.failed === found.late;
      const grade = isCorrect ? await engine.check(program, this.task, { firstSeed: seed ?? this.failedSeed }) : null;
      runs.finish(found, grade);
      if (grade) return this.conclude(engine, program, grade, true);

      const failure = seed === undefined || found.problem ? null : await this.shortest(engine, program, seed);
      await this.conclude(engine, program, { verdict: "wrong", runs: found.done, seed, failure, report: found.first ?? undefined, problem: found.problem ?? undefined }, false);
    });
  }

  /** Adds the story and the findings to the verdict, and remembers the result.
   * @param {Engine} engine
   * @param {{ language: Language, source: string }} program
   * @param {Grade} grade
   * @param {boolean} check false if the grade is that of the run with its seed
   */
  async conclude(engine, program, { verdict, seed, failure, report, problem, assessment }, check) {
    this.report(program, { seed, check }, problem?.line ?? report?.uncaught?.[0]?.line);
    if (seed !== undefined) this.seed = this.failedSeed = seed;
    this.explain(program, failure);
    if (assessment) this.showFindings(findings(assessment, "The node passes the runs with random requests, but not these checks."));
    if (verdict === "solved") this.celebrate(program, assessment?.techniques ?? []);
    this.reveal();
    if (!assessment) await this.examine(engine, program, problem ?? null);
  }

  /** Explains a failed run: by the search's counterexample if there is one, or else by shrinking the run.
   * @param {Engine} engine
   * @param {{ language: Language, source: string }} program
   * @param {number} seed
   */
  async shortest(engine, program, seed) {
    return (await engine.search(program, this.task)).failure ?? engine.shrink(program, { ...this.task.options, seed });
  }

  /** Shows what has run in the cluster. Unless the code has changed meanwhile, also marks a line, and makes the address a link to the run.
   * @param {{ language: Language, source: string }} program
   * @param {Workbench["lastRun"]} run
   * @param {number | null | undefined} line
   */
  report(program, run, line) {
    this.onran(program);
    if (program.language !== this.draft.language || program.source !== this.draft.editor.source) {
      return this.results.prepend(h("p", { class: "hint" }, "You have changed the code meanwhile. This result is for the code as it was before."));
    }
    this.draft.editor.mark(line ?? null);
    this.lastRun = run;
    showInAddress(this.path, this.shared);
  }

  /** Shows the broken laws and the measurements of a task that has them. They can explain a failed run, and a problem in a reply.
   * @param {Engine} engine
   * @param {{ language: Language, source: string }} program
   * @param {import("./types.d.ts").Problem | null} problem
   */
  async examine(engine, program, problem) {
    if (!this.task.merges && !this.task.trials) return;
    const examined = await engine.examine(program, this.task);
    // Code that cannot run has the same problem there.
    if (problem && examined.unmet.some((reason) => reason.includes(problem.message))) return;
    this.showFindings(findings(examined, h("b", {}, this.task.merges ? "The check of the merges fails." : "The node misses these goals.")));
  }

  /** Puts findings below the verdict and its explanation.
   * @param {HTMLElement} element
   */
  showFindings(element) {
    const result = this.results.querySelector(".result");
    result?.insertBefore(element, result.querySelector(":scope > .chart, :scope > details"));
  }

  /** Shows the shortest failing run: its story beside the code, its cluster and its picture below.
   * @param {{ language: Language, source: string }} program
   * @param {import("./types.d.ts").Story | null | undefined} shortest
   */
  explain(program, shortest) {
    if (!shortest) return;
    this.results.append(shortestStory(shortest));
    this.evidence.replaceChildren(storyCluster(program, shortest, this.task.options.workload), shortestPicture(shortest));
  }

  /** Marks the task as solved. If the reader has gone on typing, the code that has solved it becomes an earlier version.
   * @param {{ language: Language, source: string }} program
   * @param {string[]} techniques
   */
  celebrate({ language: written, source }, techniques) {
    const { isLinked, own } = this.draftIn(written);
    if (isLinked) return this.results.append(h("p", {}, "The linked code solves this task. It counts as yours once you have edited it."));
    if (own.source !== source) own.keep(source);
    solve(this.task.name);
    this.failedSeed = undefined;
    this.showFindings(solvedPanel(this.task, techniques));
  }

  /** Scrolls to the verdict if it is out of view, as on a phone. */
  reveal() {
    const verdict = this.results.querySelector(".verdict, .rate, .empty") ?? this.results;
    const { top, bottom } = verdict.getBoundingClientRect();
    const isCalm = matchMedia("(prefers-reduced-motion: reduce)").matches;
    const behavior = isCalm ? "auto" : "smooth";
    const isWide = matchMedia("(min-width: 1000px)").matches;
    // A reader who comes back from the figures has scrolled the first lines of the code out of view.
    const editor = this.element.querySelector(".editor");
    if (isWide && editor && editor.getBoundingClientRect().top < 0) editor.scrollIntoView({ block: "nearest" });
    // Beside the editor, the task stands above the verdict, and should stay in view.
    if (isWide) verdict.scrollIntoView({ block: "nearest", behavior });
    else if (top < 0 || bottom > innerHeight * 0.8) this.results.scrollIntoView({ block: "start", behavior });
  }

  /** Runs one thing at a time. A second click stops what is running.
   * @param {(engine: Engine) => Promise<void>} work
   */
  async busy(work) {
    if (this.isRunning) {
      this.isStopped = true;
      return (await getEngine()).stop();
    }
    this.isRunning = true;
    this.once.textContent = "Stop";
    this.checks.disabled = this.many.disabled = true;
    this.results.replaceChildren(h("p", { class: "empty" }, this.draft.language === "python" ? "Running … Python takes a few seconds to start." : "Running …"));
    this.evidence.replaceChildren();
    this.reveal();
    try {
      await work(await getEngine());
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      this.results.replaceChildren(this.isStopped ? h("p", { class: "empty" }, "Stopped.") : problemResult({ line: null, message, node: null }));
    }
    this.isRunning = this.isStopped = false;
    this.once.textContent = "Run";
    this.checks.disabled = this.many.disabled = false;
  }
}
