// Nothing that a learner has typed or solved is lost: not in two tabs, not by a link or an import, and not by a full storage.
// The page is opened as a file. `QUIPU_SEEDS` sets the number of random sessions.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";

import { pack } from "../site/address.js";
import { readTasks } from "../site/tasks.mjs";
import { paste, run, start } from "./browser.mjs";

const TASKS = readTasks().filter(({ name }) => ["lost-update", "local-reads"].includes(name));
const [FIRST] = TASKS;
const LABELS = { javascript: "JavaScript", python: "Python" };

let course;
before(async () => { course = await start(); });
after(() => course?.stop());

async function twoTabs(t) {
  const first = await course.reader({ viewport: { width: 1300, height: 900 } });
  const second = await first.context().newPage();
  second.on("pageerror", (error) => assert.fail(error));
  first.context().setDefaultTimeout(60_000);
  t.after(() => first.context().close());
  return [first, second];
}

/** Loads a page anew, as a click on a link in another program does. */
async function visit(tab, path) {
  await tab.goto("about:blank");
  await tab.goto(`${course.address}#/${path}`);
  await tab.locator("h1").waitFor();
}

const press = (tab, name) => tab.getByRole("button", { name, exact: true }).click();
const firstLine = (tab) => tab.locator(".workbench .cm-line").first().innerText();
const shows = (tab, line) => tab.locator(".workbench .cm-line").first().filter({ hasText: line }).waitFor();

async function importFile(tab, progress) {
  await tab.getByLabel("Progress file").setInputFiles({ name: "progress.json", mimeType: "application/json", buffer: Buffer.from(JSON.stringify(progress)) });
  await tab.getByText(/Imported \d/).waitFor();
}

async function exportFile(tab, within = ".keep") {
  const [download] = await Promise.all([tab.waitForEvent("download"), tab.locator(within).getByRole("button", { name: "Export progress" }).click()]);
  return JSON.parse(readFileSync(await download.path(), "utf8"));
}

/** Returns a function that draws an item of a list. */
function generator(seed) {
  let state = seed;
  return (items) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return items[(state >>> 12) % items.length];
  };
}

/** Two tabs with random actions, and all that must survive them. */
class Session {
  solved = new Set();
  /** The sources of each program that must be its code or an earlier version. */
  versions = new Map();
  count = 0;

  constructor(tabs, seed) {
    this.tabs = tabs.map((page) => ({ page, task: FIRST, language: "javascript", typed: new Map() }));
    this.draw = generator(seed);
  }

  expect(program, source) {
    this.versions.set(program, [...(this.versions.get(program) ?? []), source]);
  }

  /** Code that solves a task in JavaScript, with a first line that no other has. */
  code(task, language) {
    return language === "python" ? `# version ${++this.count}\n` : `// version ${++this.count}\n${task.solution.javascript}`;
  }

  async enter(tab, task, query = "") {
    await visit(tab.page, `task/${task.slug}${query}`);
    await this.arrive(tab, task);
  }

  async arrive(tab, task) {
    const pressed = await tab.page.getByRole("group", { name: "Language" }).getByRole("button", { pressed: true }).innerText();
    Object.assign(tab, { task, language: pressed === "Python" ? "python" : "javascript", typed: new Map() });
  }

  async type(tab) {
    const [program, source] = [`${tab.task.name} ${tab.language}`, this.code(tab.task, tab.language)];
    // Typing on in one editor changes a version, and Ctrl+Z leads back. Everything else must keep it.
    const sources = this.versions.get(program) ?? [];
    if (sources.at(-1) === tab.typed.get(program)) sources.pop();
    await paste(tab.page, source);
    tab.typed.set(program, source);
    this.expect(program, source);
    await this.followed(tab, source.split("\n")[0]);
  }

  /** Waits until another tab with the same program shows its new first line. */
  async followed(tab, line) {
    const other = this.tabs.find((it) => it !== tab && it.task === tab.task && it.language === tab.language);
    if (other && (await other.page.locator(".from-link p").count()) === 0) await shows(other.page, line);
  }

  async check(tab) {
    await this.choose(tab, "javascript");
    await this.type(tab);
    assert.equal(await run(tab.page, "Check"), "Correct in every check");
    this.solved.add(tab.task.name);
  }

  async choose(tab, language = this.draw(Object.keys(LABELS))) {
    await press(tab.page, LABELS[language]);
    tab.language = language;
  }

  async link(tab) {
    const [task, language] = [this.draw(TASKS), this.draw(Object.keys(LABELS))];
    await this.enter(tab, task, `?run=${await pack({ language, source: this.code(task, language) })}`);
    if (this.draw([true, false])) await this.type(tab);
  }

  async import(tab) {
    const [task, language] = [this.draw(TASKS), this.draw(Object.keys(LABELS))];
    const [program, source, solved] = [`${task.name} ${language}`, this.code(task, language), this.draw(readTasks()).name];
    await visit(tab.page, "");
    await importFile(tab.page, { solved: { [solved]: true }, code: { [program]: source } });
    if (this.draw([true, false]) && (await tab.page.getByText("yours was kept").count()) > 0) await press(tab.page, "Use the code from the file");
    this.solved.add(solved);
    this.versions.set(program, [source, ...(this.versions.get(program) ?? [])]);
    await this.enter(tab, this.draw(TASKS));
  }

  async startOver(tab) {
    await press(tab.page, "Start over");
    tab.typed.delete(`${tab.task.name} ${tab.language}`);
    await this.followed(tab, tab.task.start[tab.language].split("\n")[0]);
  }

  async reload(tab) {
    await tab.page.reload();
    await this.arrive(tab, tab.task);
  }

  /** Returns what the storage lacks, as a tab sees it. */
  async losses({ page }) {
    const entries = await page.evaluate(() => Object.entries(localStorage));
    const has = (name, value) => entries.some(([key, stored]) => key.includes(name) && (value === undefined || stored === value));
    const versions = [...this.versions].flatMap(([program, sources]) => sources.filter((source) => !has(program, source)).map((source) => source.split("\n")[0]));
    return [...[...this.solved].filter((task) => !has(`solved/${task}`)), ...versions];
  }
}

for (let seed = 1; seed <= Number(process.env.QUIPU_SEEDS ?? 1); seed += 1) {
  test(`random actions in two tabs lose no solved mark and no version, with seed ${seed}`, async (t) => {
    const session = new Session(await twoTabs(t), seed);
    for (const tab of session.tabs) await session.enter(tab, FIRST);

    const done = [];
    for (let step = 0; step < 40; step += 1) {
      const [tab, action] = [session.draw(session.tabs), session.draw(["type", "type", "check", "choose", "link", "import", "startOver", "reload"])];
      done.push(`${action} in tab ${session.tabs.indexOf(tab)}`);
      await tab.page.bringToFront();
      await session[action](tab);
      assert.deepEqual(await session.losses(tab), [], done.join(", "));
    }

    const [{ page }] = session.tabs;
    await visit(page, "");
    const { solved, code, earlier } = await exportFile(page);
    assert.deepEqual(Object.keys(solved).sort(), [...session.solved].sort());
    for (const [program, sources] of session.versions) {
      assert.deepEqual(sources.filter((source) => ![code[program], ...(earlier[program] ?? [])].includes(source)), [], program);
    }
  });
}

test("replaced code is one press away, and each language has its own undo", async (t) => {
  const [tab, other] = await twoTabs(t);
  await visit(tab, `task/${FIRST.slug}`);
  await paste(tab, "// mine");
  await press(tab, "Python");
  await paste(tab, "# mine too");
  await press(tab, "JavaScript");
  await tab.locator(".workbench .cm-content").press("ControlOrMeta+Z");
  assert.equal(await firstLine(tab), FIRST.start.javascript.split("\n")[0]);
  await paste(tab, "// mine");

  const replacements = [
    () => press(tab, "Start over"),
    async () => {
      await visit(other, `task/${FIRST.slug}`);
      await paste(other, "// the other tab");
      await shows(tab, "the other tab");
    },
    async () => {
      await visit(tab, `task/${FIRST.slug}?run=${await pack({ language: "javascript", source: "// linked" })}`);
      await paste(tab, "// linked, and edited");
      await tab.waitForURL((address) => !address.hash.includes("?"));
      await tab.reload();
      await shows(tab, "linked, and edited");
    },
  ];
  for (const replace of replacements) {
    await replace();
    await press(tab, "Restore previous code");
    assert.equal(await firstLine(tab), "// mine");
  }
  await press(tab, "Python");
  assert.equal(await firstLine(tab), "# mine too");
});

test("typing during a check keeps both the new code and the code that has solved the task", async (t) => {
  const [tab, home] = await twoTabs(t);
  await visit(home, "");
  await visit(tab, `task/${FIRST.slug}`);
  await paste(tab, `// solves it\n${FIRST.solution.javascript}`);
  await tab.evaluate(() => {
    document.querySelector(".workbench button.main").click();
    document.querySelector(".workbench .cm-content").focus();
  });
  await tab.locator(".results", { hasText: /Searching|Running tests/ }).waitFor();
  await tab.keyboard.press("ControlOrMeta+A");
  await tab.keyboard.insertText("// later");
  await tab.locator(".solved-panel").waitFor();
  await home.getByText(/^1 of \d+ solved/).waitFor();

  await tab.reload();
  assert.equal(await firstLine(tab), "// later");
  await press(tab, "Restore previous code");
  assert.equal(await firstLine(tab), "// solves it");
});

test("an import shows at once", async (t) => {
  const [tab] = await twoTabs(t);
  await visit(tab, "");
  await importFile(tab, { solved: { [FIRST.name]: true }, code: {} });
  assert.equal(await tab.locator(".map li.solved").count(), 1);
  assert.match(await tab.locator(".lead a.main").innerText(), /^Continue/);
});

test("a full storage is reported, keeps the saved code, and still lets the new code be exported", async (t) => {
  const [tab] = await twoTabs(t);
  await visit(tab, `task/${FIRST.slug}`);
  await paste(tab, "// saved before the storage was full");
  await tab.evaluate(() => {
    for (let [size, index] = [1 << 20, 0]; size > 0; index += 1) {
      try {
        localStorage.setItem(`filler ${index}`, "x".repeat(size));
      } catch {
        size >>= 1;
      }
    }
  });
  await tab.reload();
  assert.equal(await tab.locator(".unsaved").isVisible(), false);

  await paste(tab, "// new");
  await tab.getByRole("alert").filter({ hasText: "not being saved" }).waitFor();
  const stored = () => tab.evaluate(() => Object.values(localStorage).filter((value) => value.startsWith("//")).sort());
  assert.deepEqual(await stored(), ["// saved before the storage was full"]);
  assert.equal((await exportFile(tab, ".unsaved")).code[`${FIRST.name} javascript`], "// new");

  await tab.evaluate(() => localStorage.removeItem("filler 0"));
  await tab.locator(".workbench .cm-content").press("!");
  await tab.locator(".unsaved").waitFor({ state: "hidden" });
  assert.deepEqual(await stored(), ["// new!", "// saved before the storage was full"]);
});

test("two tasks can be solved with the keyboard alone", async (t) => {
  const [tab] = await twoTabs(t);
  const activate = async (words, key = "Tab") => {
    const isThere = () => tab.evaluate((words) => new RegExp(words).test(document.activeElement.matches("a, button") ? document.activeElement.textContent : ""), words);
    for (let presses = 0; !(await isThere()); presses += 1) {
      assert.ok(presses < 100, `${key} does not reach ${words}`);
      await tab.keyboard.press(key);
    }
    await tab.keyboard.press("Enter");
  };

  await visit(tab, "");
  await activate("^Start with the first task");
  for (const task of readTasks().slice(0, 2)) {
    await tab.locator("h1", { hasText: task.title }).waitFor();
    await activate("^Skip to the editor");
    await tab.keyboard.press("ControlOrMeta+A");
    await tab.keyboard.insertText(task.solution.javascript);
    await tab.keyboard.press("Escape");
    await activate("^Check$", "Shift+Tab");
    await tab.locator(".solved-panel").waitFor();
    await tab.waitForURL(/run=/);
    await activate("^Next: ");
  }

  // That page's address has the code and its check, like a link.
  await tab.goBack();
  await tab.locator(".solved-panel").waitFor();
});
