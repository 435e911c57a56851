// The packed package: its content, its README, and its entries as publint and Are The Types Wrong see them.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { after, test } from "node:test";
import { program, root, run, tarball } from "./tools.js";

after(() => rmSync(root, { recursive: true, force: true }));

const files = execFileSync("tar", ["-tzf", tarball], { encoding: "utf8" }).trim().split("\n").map((name) => name.replace("package/", ""));

test("the package has what it needs, and nothing else", () => {
  for (const name of ["README.md", "LICENSE-APACHE", "LICENSE-MIT", "package.json", "web.js", "text/web.js", "dist/index.js", "dist/index.d.ts"]) {
    assert.ok(files.includes(name), name);
  }
  assert.deepEqual(files.filter((name) => !/^(bindings|cart|client|dist|example|lib|text)\/|^(README\.md|LICENSE-[A-Z]+|package\.json|web\.js)$/.test(name)), []);
  assert.deepEqual(files.filter((name) => /test|\.tgz$|\.rs$|node_modules/.test(name)), []);
});

test("the links of the README work outside the repository", () => {
  const readme = readFileSync(new URL("../../README.md", import.meta.url), "utf8");
  const headings = [...readme.matchAll(/^#+ (.*)$/gm)].map(([, title]) => title.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-"));
  const links = [...readme.matchAll(/\]\(([^)]*)\)/g)].map(([, target]) => target);
  for (const link of links) assert.ok(link.startsWith("https://") || headings.includes(link.replace(/^#/, "")), `${link} leads nowhere`);
});

test("publint finds no fault", async () => {
  await run(root, program("publint"), "run", tarball, "--strict");
});

test("every entry has its types, for every way to find modules", async () => {
  await run(root, program("@arethetypeswrong/cli", "attw"), tarball, "--exclude-entrypoints", "quipu.wasm", "cart/quipu.wasm", "text/quipu.wasm");
});
