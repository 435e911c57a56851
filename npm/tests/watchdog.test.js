// @ts-check
// A test that hangs is killed and named.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const WATCHDOG = new URL("watchdog.js", import.meta.url).href;
const HANGS = { loops: "{ for (;;); }", waits: "new Promise(() => setInterval(() => {}, 1000))" };

for (const [name, body] of Object.entries(HANGS)) {
  test(`a test that ${name} for ever is named, and its cleanup runs`, (t) => {
    const cwd = mkdtempSync(join(tmpdir(), "quipu-watchdog-"));
    t.after(() => rmSync(cwd, { recursive: true }));
    const source = `import { writeFileSync } from "node:fs";
      import { test } from "node:test";
      process.on("exit", () => writeFileSync("cleaned", ""));
      test("passes", () => {});
      test("${name}", () => ${body});`;
    writeFileSync(join(cwd, "hang.test.mjs"), source);

    const env = { ...process.env, NODE_TEST_CONTEXT: undefined, QUIPU_TEST_TIMEOUT: "3" };
    const args = ["--import", WATCHDOG, "--test", "hang.test.mjs"];
    const { status, stdout } = spawnSync(process.execPath, args, { cwd, env, encoding: "utf8" });
    assert.equal(status, 1);
    assert.match(stdout, new RegExp(`TIMEOUT after 3 s in .*hang.test.mjs: "${name}"`));
    assert.ok(existsSync(join(cwd, "cleaned")));
  });
}
