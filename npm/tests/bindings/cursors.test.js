// The cursors of `quipu-crdt/codemirror`, in Chromium and through a real site.
/* global ada, ken, basicSetup, bindText, connect, editor */
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { Site } from "../../../examples/launcher/site.js";
import { eventually, tokenFor } from "../client/support.js";
import { openPage } from "./page.js";

const { page, errors, origin } = await openPage("editors.js");
const [site] = await Site.startCluster(["paris"], [origin]);
after(() => site.kill());
afterEach(() => assert.deepEqual(errors.splice(0), []));

/** Gives Ada and Ken an editor each. Both start from the template as the manual does, before they are connected. */
async function start(key, content) {
  await page.goto(origin);
  const tokens = ["ada", "ken"].map((user) => [user, tokenFor({ user, write: ["*"] })]);
  await page.evaluate(async ([url, tokens, key, content]) => {
    for (const [user, token] of tokens) {
      const client = connect(url, { token, storage: null });
      const note = await client.open(key, { body: Text });
      note.body.ensure(content);

      const presence = client.presence(key);
      globalThis[user] = { client, note, presence, view: editor([basicSetup, bindText(note.body, { presence })]) };
    }
    for (const { client } of [ada, ken, ada]) await client.sync();
    ada.view.focus();
  }, [site.url, tokens, key, content]);
}

/** Waits for the cursors and the selected text in Ken's editor. */
function kenSees(cursors, selected = "") {
  const read = () => {
    const all = (selector) => [...ken.view.dom.querySelectorAll(selector)];
    const cursors = all(".cm-peerCursor").map((caret) => `${caret.dataset.name} ${ken.view.posAtDOM(caret)}`);
    return [cursors, all(".cm-peerSelection").map((mark) => mark.textContent).join("")];
  };
  return eventually(() => page.evaluate(read), [cursors, selected]);
}

test("a template that two devices start from is there once, and stays deleted", async () => {
  const texts = () => page.evaluate(() => [ada, ken].map(({ view }) => view.state.doc.toString()));
  await start("template", "# Agenda");
  await page.evaluate(() => [ada, ken].forEach(({ note }) => note.body.insert(0, "!")));
  await eventually(texts, ["!!# Agenda", "!!# Agenda"]);

  await page.evaluate(() => (ada.note.body.set(""), ada.client.sync()));
  await start("template", "# Agenda");
  await eventually(texts, ["", ""]);
});

test("a selection is drawn, moves with the text, and goes with its editor", async () => {
  await start("moves", "👍\r\ngreen tea");
  await page.evaluate(() => ada.view.dispatch({ selection: { anchor: 3, head: 8 } }));
  await kenSees(["ada 8"], "green");

  await page.evaluate(() => ken.view.dispatch({ changes: { from: 0, insert: "Buy " } }));
  await kenSees(["ada 12"], "green");
  await page.keyboard.type("mint");
  await kenSees(["ada 11"]);
  assert.equal(await page.evaluate(() => ken.note.body.value), "Buy 👍\r\nmint tea");

  const opacity = () => page.locator(".cm-peerCursor").evaluate((caret) => getComputedStyle(caret, "::after").opacity);
  await eventually(opacity, "0");
  await page.locator(".cm-line:has(.cm-peerCursor)").hover();
  await eventually(opacity, "1");

  await page.evaluate(() => ada.view.destroy());
  await kenSees([]);
});

test("a name stays text, and invalid values and those of other fields are skipped", async () => {
  await start("invalid", "tea");
  const anchor = await page.evaluate(() => (ada.view.destroy(), btoa(String.fromCharCode(...ada.note.body.anchor(1)))));
  const publish = (value) => page.evaluate((value) => ada.presence.set(value), value);
  const valid = { name: "<b>Ada</b>", color: "red; display: none", ranges: [[anchor, anchor]] };

  for (const invalid of [7, { ranges: [null, ["?", {}], ["////", "////"]] }, { ...valid, field: "title" }]) {
    await publish(valid);
    await kenSees(["<b>Ada</b> 1"]);
    assert.equal(await page.locator(".cm-content b, .cm-content [style*=none]").count(), 0);
    await publish(invalid);
    await kenSees([]);
  }
});
