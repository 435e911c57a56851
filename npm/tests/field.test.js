// `Text.bind` in a real browser, with a keyboard and an input method.
/* global alice, bob, unbind */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { serve } from "../example/serve.js";
import { launch } from "./browser.js";

const { server, address } = await serve(new URL("..", import.meta.url));
const browser = await launch();
const page = await browser.newPage();
page.on("pageerror", (error) => assert.fail(error));
await page.route(address, (route) => route.fulfill({ contentType: "text/html", body: "<!doctype html><body>" }));
await page.goto(address);
const devtools = await page.context().newCDPSession(page);

after(async () => {
  await browser.close();
  server.close();
});

/** Binds Alice's body to a textarea with this selection, and her title to an input. Bob has no fields. */
function open(content, anchor, head = anchor) {
  return page.evaluate(async ([content, anchor, head]) => {
    const [{ Text }, { Parts }] = await Promise.all([import("/text/web.js"), import("/lib/parts.js")]);
    const [alice, bob] = ["alice", "bob"].map((name) => new Parts({ title: Text, body: Text }, name));
    alice.observe(({ delta }) => bob.join(delta));
    bob.observe(({ delta }) => alice.join(delta));
    bob.body.insert(0, content);
    const [input, textarea] = ["input", "textarea"].map((tag) => document.createElement(tag));
    document.body.replaceChildren(input, textarea);
    alice.title.bind(input);
    Object.assign(globalThis, { alice, bob, unbind: alice.body.bind(textarea), onkeydown: null });
    textarea.focus();
    textarea.setSelectionRange(Math.min(anchor, head), Math.max(anchor, head), head < anchor ? "backward" : "forward");
  }, [content, anchor, head]);
}

/** Checks the focused field, with its selection in brackets, and Bob's text. */
async function shows(expected, text = expected.replace(/[[\]]/g, "")) {
  const actual = await page.evaluate(() => {
    const { value, selectionStart: start, selectionEnd: end, localName } = document.activeElement;
    return [`${value.slice(0, start)}[${value.slice(start, end)}]${value.slice(end)}`, bob.value[localName === "input" ? "title" : "body"]];
  });
  assert.deepEqual(actual, [expected, text]);
}

const bobEdits = (...changes) => page.evaluate((changes) => void bob.body.edit(changes), changes);
const compose = (text) => devtools.send("Input.imeSetComposition", { text, selectionStart: text.length, selectionEnd: text.length });

test("the selection stays on its text while another person edits", async () => {
  await open("a cold tea", 6, 2);
  await bobEdits({ from: 0, to: 1, insert: "one" }, { from: 2, insert: "ice" }, { from: 6, insert: "!" });
  await shows("one ice[cold]! tea");
  await page.keyboard.press("Shift+ArrowRight");
  await page.keyboard.type("hot");
  await shows("one icechot[]! tea");
});

test("two people who type at one place do not interleave", async () => {
  await open("", 0);
  for (const letter of "abc") {
    await page.keyboard.type(letter);
    await page.evaluate(() => void bob.body.insert(bob.body.length, "*"));
  }
  await shows("abc[]***");
});

test("places are mapped around \\r\\n, which the text keeps", async () => {
  await open("one\r\ntwo\r\nthree\rfour", 8);
  await page.keyboard.type("3");
  await bobEdits({ from: 5, insert: "2\r\n" });
  await shows("one\n2\ntwo\n3[]three\nfour", "one\r\n2\r\ntwo\r\n3three\rfour");
  for (const key of ["Backspace", "Backspace", "!"]) await page.keyboard.press(key);
  await shows("one\n2\ntwo![]three\nfour", "one\r\n2\r\ntwo!three\rfour");
});

test("an input leaves out line breaks, which the text keeps", async () => {
  await open("", 0);
  await page.evaluate(() => void bob.title.insert(0, "a\nb\r\nc"));
  await page.locator("input").press("End");
  await page.keyboard.type("d");
  await shows("abcd[]", "a\nb\r\ncd");
});

test("edits of others wait while an input method composes", async () => {
  await open("a\r\nb cold tea", 4, 8);
  await compose("ni");
  await bobEdits({ from: 0, insert: "Bob " }, { from: 7, insert: "X" });
  await compose("にほ");
  await shows("a\nb にほ[] tea", "Bob a\r\nb coXld tea");
  await devtools.send("Input.insertText", { text: "日本" });
  assert.equal(await page.evaluate(() => bob.body.value), "Bob a\r\nb 日本X tea");
  await page.keyboard.type("!");
  await shows("Bob a\nb 日本![]X tea", "Bob a\r\nb 日本!X tea");
});

test("a cancelled composition shows the edits that have waited", async () => {
  await open("tea", 3);
  await compose("ni");
  await bobEdits({ from: 0, insert: "hot " });
  await compose("");
  await shows("hot tea[]");
});

test("the keys for undo and redo revert one step, and restore the selection and the focus", async () => {
  await open("a cold tea", 2, 6);
  await page.evaluate(() => void (globalThis.onkeydown = (event) => void (event.ctrlKey && event.key === "z" && alice.undo())));
  await page.keyboard.insertText("hot");
  await page.locator("input").focus();
  await page.keyboard.insertText("Title");
  await bobEdits({ from: 0, insert: "Bob: " });
  await page.keyboard.press("Control+z");
  await shows("[]");
  await page.keyboard.press("Control+z");
  await shows("Bob: a [cold] tea");
  await page.keyboard.press("Control+Shift+Z");
  await shows("Bob: a hot[] tea");
  await page.keyboard.press("Control+y");
  await shows("Title[]");
});

test("a field that is no longer bound and its text go their own ways", async () => {
  await open("tea", 3);
  await page.evaluate(() => unbind());
  await page.keyboard.type("!");
  await bobEdits({ from: 0, insert: "hot " });
  await shows("tea![]", "hot tea");
});
