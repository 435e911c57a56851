// `quipu-crdt/codemirror` in Chromium, with a keyboard and an input method.
/* global alice, bob, view, basicSetup, bindText, editor, marked, ownUndo, randomRun, reactive, reset */
/* global Compartment, EditorSelection, EditorState, EditorView, ViewPlugin */
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { afterEach, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../client/support.js";
import { generator } from "../random.js";
import { openPage } from "./page.js";

const { page, errors, origin } = await openPage("editors.js");
await page.goto(origin);
const devtools = await page.context().newCDPSession(page);
afterEach(() => assert.deepEqual(errors.splice(0), []));

const start = (content, place, setup = "first") => page.evaluate((args) => reset(...args), [content, place, setup]);
const bobEdits = (...changes) => page.evaluate((changes) => void bob.edit(changes), changes);
const compose = (text) => devtools.send("Input.imeSetComposition", { text, selectionStart: text.length, selectionEnd: text.length });
const confirm = (text) => devtools.send("Input.insertText", { text });
const undo = () => page.keyboard.press("Control+z");

/** Waits for Alice's editor, with its selections in brackets, and for Bob's text. */
const shows = (expected, text = expected.replace(/[[\]]/g, "")) =>
  eventually(() => page.evaluate(() => [marked(view), bob.value]), [expected, text]);

for (const setup of ["first", "last", "absent"]) {
  test(`undo and redo keep the other person's text, where basicSetup is ${setup}`, async () => {
    await start("tea", 3, setup);
    await page.keyboard.insertText(" time");
    await bobEdits({ from: 0, insert: "hot " }, { from: 6, insert: "!" });
    await shows("hot tea ti!me[]");

    for (let count = 0; count < 3; count++) await undo();
    await shows("hot tea[]!");
    await page.keyboard.press("Control+Shift+Z");
    await shows("hot tea ti!me[]");
    await page.evaluate(() => view.contentDOM.dispatchEvent(new InputEvent("beforeinput", { inputType: "historyUndo", cancelable: true })));
    await shows("hot tea[]!");
    await page.keyboard.press("Control+y");
    await shows("hot tea ti!me[]");
    assert.equal(await page.evaluate(() => ownUndo(view)), false, "CodeMirror's own history is empty");
  });
}

test("a slow composition is one undo step, apart from the typing around it", async () => {
  await start("ok", 2);
  await page.keyboard.type(" ");
  for (const candidate of ["いいね", "👎", "👍"]) {
    await compose(candidate);
    await shows(`ok ${candidate}[]`, "ok ");
    // Longer than the pause that ends a step.
    await sleep(600);
  }
  await confirm("👍");
  await shows("ok 👍[]");
  await page.keyboard.type("!");

  for (const expected of ["ok 👍[]", "ok []", "ok[]"]) {
    await undo();
    await shows(expected);
  }
});

test("an input method replaces an emoji of the text by one with the same first half", async () => {
  await start("ok 👎", 5);
  await devtools.send("Input.imeSetComposition", { text: "👍", selectionStart: 2, selectionEnd: 2, replacementStart: 3, replacementEnd: 5 });
  await confirm("👍");
  await shows("ok 👍[]");
});

test("other people's changes do not end a composition: those of its line wait", async () => {
  await start("one\ntwo three", 7);
  await compose("に");
  await bobEdits({ from: 0, to: 2, insert: "1\n" });
  await shows("1\ne\ntwoに[] three", "1\ne\ntwo three");
  await compose("にほ");
  await bobEdits({ from: 4, insert: "<" }, { from: 7, insert: "!" });
  await shows("1\ne\ntwoにほ[] three", "1\ne\n<two! three");
  await confirm("日本");
  await shows("1\ne\n<two日本[]! three");
  await undo();
  await shows("1\ne\n<two[]! three");
});

test("a change by a script does not wait for the composition that it interrupts", async () => {
  await start("a", 1);
  await compose("に");
  await page.evaluate(() => view.dispatch({ changes: { from: 2, insert: "!" } }));
  await shows("aに[]!");
  await page.keyboard.type("b");
  await shows("aにb[]!");
  await compose("ほ");
  await shows("aにbほ[]!", "aにb!");
  await confirm("ほ");
  await shows("aにbほ[]!");
});

test("a cancelled composition leaves nothing, and an unfinished one is kept when the editor goes", async () => {
  await start("a", 1);
  await compose("に");
  await compose("");
  await shows("a[]");

  await compose("ほ");
  await page.evaluate(() => view.contentDOM.blur());
  await shows("aほ[]");

  await page.evaluate(() => view.focus());
  await compose("ん");
  await shows("aほん[]", "aほ");
  assert.equal(await page.evaluate(() => (view.destroy(), bob.value)), "aほん");
});

test("the text keeps its CR LF, which the editor shows as one line break", async () => {
  await start("a\r\nb\r\nc", 3);
  await page.keyboard.type("!");
  await shows("a\nb![]\nc", "a\r\nb!\r\nc");
  await bobEdits({ from: 0, insert: "0\r\n" }, { from: 7, insert: "x\r" });
  await shows("0\na\nb![]\nx\nc", "0\r\na\r\nb!\r\nx\rc");
  await page.keyboard.press("Delete");
  await shows("0\na\nb![]x\nc", "0\r\na\r\nb!x\rc");
  await bobEdits({ from: 1, to: 2 }, { from: 10, insert: "\n" });
  await shows("0\na\nb![]x\nc", "0\na\r\nb!x\r\nc");
});

test("several selections type, compose and move with the text", async () => {
  await start("a\nb\nc", 0);
  await page.evaluate(() => view.dispatch({ selection: EditorSelection.create([1, 3, 5].map((at) => EditorSelection.cursor(at))) }));
  await page.keyboard.type("1");
  await bobEdits({ from: 0, insert: ">" }, { from: 6, insert: ">" });
  await shows(">a1[]\nb1[]\n>c1[]");
  await compose("に");
  await confirm("二");
  await shows(">a1二[]\nb1二[]\n>c1二[]");
  await undo();
  await shows(">a1[]\nb1\n>c1");
});

test("two editors of one text each keep their selection", async () => {
  await start("one two", 7);
  await page.evaluate(() => void (globalThis.second = editor(bindText(reactive(alice)), alice.value)));
  const second = () => page.evaluate(() => marked(globalThis.second));
  await page.keyboard.insertText("!");
  await eventually(second, "[]one two!");
  await undo();
  await shows("one two[]");
  assert.equal(await second(), "[]one two");
});

test("an edit that the text refuses is reported, and leaves the editor", async () => {
  await start("a👍b", 0);
  await page.evaluate(() => view.dispatch({ changes: { from: 1, to: 2 } }));
  await shows("[]a👍b");
  await page.evaluate(() => {
    alice.edit = () => Reflect.get(null, "fault");
    view.dispatch({ changes: { from: 4, insert: "lost" } });
    delete alice.edit;
    view.dispatch({ changes: { from: 4, insert: "\ud83d!" } });
  });
  await shows("[]a👍b\ufffd!");
  assert.deepEqual(errors.splice(0).map((error) => /refused an edit/.test(error)), [true, true]);
});

test("listeners and plugins may edit either side, and filters do not stop other people's changes", async () => {
  await start("", 0);
  const result = await page.evaluate(async () => {
    const text = new Text();
    let view;
    text.observe(({ changes }) => changes[0].insert === "x" && view.dispatch({ changes: { from: 0, insert: "1" } }));
    const typed = (update, letter) => update.docChanged && update.state.doc.toString().endsWith(letter);
    view = editor([
      ViewPlugin.define(() => ({ update: (update) => typed(update, "y") && !text.value.includes("2") && text.insert(0, "2") })),
      EditorView.updateListener.of((update) => typed(update, "z") && view.dispatch({ changes: { from: view.state.doc.length, insert: "3" } })),
      EditorState.changeFilter.of((transaction) => !transaction.newDoc.toString().endsWith("4")),
      bindText(text),
    ]);
    text.insert(0, "x");
    for (const insert of ["y", "z"]) view.dispatch({ changes: { from: view.state.doc.length, insert } });
    text.insert(text.length, "4");
    await Promise.resolve();
    return [view.state.doc.toString(), text.value];
  });
  assert.deepEqual(result, ["21xyz34", "21xyz34"]);
});

test("an open state replaces the editor's content, and another text replaces that", async () => {
  await start("other", 0);
  const result = await page.evaluate(async () => {
    const note = await globalThis.open("note", Text);
    note.insert(0, "stored");
    const slot = new Compartment();
    const view = editor([basicSetup, slot.of(bindText(note))], "stale");
    await Promise.resolve();
    view.dispatch({ changes: { from: 6, insert: "!" } });

    view.dispatch({ effects: slot.reconfigure(bindText(alice)) });
    view.dispatch({ changes: { from: 5, insert: "?" } });
    note.insert(0, ">");
    return [note.value, view.state.doc.toString(), bob.value];
  });
  assert.deepEqual(result, [">stored!", "other?", "other?"]);
});

test("a read-only editor does not undo", async () => {
  await start("", 0);
  await page.evaluate(() => {
    alice.insert(0, "kept");
    editor([bindText(alice), EditorState.readOnly.of(true)]).focus();
  });
  await undo();
  await shows("[]kept");
});

test("random edits in three editors of two replicas", async (t) => {
  await start("", 0);
  const first = Number(process.env.SEED ?? 1);
  t.diagnostic(`SEED=${first}`);
  for (let seed = first; seed < first + 10; seed++) {
    assert.equal(await page.evaluate((seed) => randomRun(seed, 300), seed), undefined, `SEED=${seed}`);
  }
});

test("random compositions while another person edits", async (t) => {
  const seed = Number(process.env.SEED ?? 1);
  t.diagnostic(`SEED=${seed}`);
  const random = generator(seed);
  await start("one\r\ntwo", 3);

  for (let round = 0; round < 12; round++) {
    for (const candidate of ["に", "👎", "👍"]) {
      await compose(candidate);
      const characters = [...(await page.evaluate(() => bob.value))];
      const index = random(characters.length + 1);
      const [from, to] = [index, index + random(2)].map((count) => characters.slice(0, count).join("").length);
      await bobEdits({ from, to, insert: ["x", "\r\n", ""][random(3)] });
    }
    await confirm(`${round % 10}`);
    await eventually(() => page.evaluate(() => view.state.doc.toString() === bob.value.replace(/\r\n?/g, "\n")));
    const text = await page.evaluate(() => bob.value);
    assert.ok(text.includes(`${round % 10}`) && !/[に👎👍]/u.test(text), `SEED=${seed}: ${text}`);
  }
});

test("CommonJS has the same entry, which accepts only a text", () => {
  const require = createRequire(import.meta.url);
  const { bindText } = require("quipu-crdt/codemirror");
  const { Cart, Text } = require("quipu-crdt");
  require("@codemirror/state").EditorState.create({ extensions: bindText(new Text()) });
  assert.throws(() => bindText(new Cart()), /text: .* is not a Text/);
});
