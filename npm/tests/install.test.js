// Installing the package: an unbuilt directory fails with instructions, and the tarball runs no script.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";

const built = fileURLToPath(new URL("..", import.meta.url));
const root = mkdtempSync(join(tmpdir(), "quipu-install-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** Runs npm without the network, and returns its exit status and output. Its cache is empty, so the machine's cannot matter. */
function npm(cwd, ...args) {
  const options = ["--offline", "--no-audit", "--no-fund", "--cache", join(root, "cache")];
  const { status, stdout, stderr } = spawnSync("npm", [...args, ...options], { cwd, encoding: "utf8" });
  return { status, output: stdout + stderr };
}

/** Creates a directory with a `package.json`. */
function project(manifest = { private: true }) {
  const directory = mkdtempSync(join(root, "project-"));
  writeFileSync(join(directory, "package.json"), JSON.stringify(manifest));
  return directory;
}

/** Creates the package as a fresh clone has it. Its dependencies are left out, because they need the network. */
function unbuilt() {
  const manifest = JSON.parse(readFileSync(join(built, "package.json"), "utf8"));
  const directory = project({ ...manifest, devDependencies: {}, optionalDependencies: {} });
  copyFileSync(join(built, "prepare.js"), join(directory, "prepare.js"));
  return directory;
}

function assertRefused({ status, output }) {
  assert.notEqual(status, 0, output);
  assert.match(output, /quipu-crdt is not built.*cargo xtask npm/s);
}

function assertImports(cwd) {
  const code = 'import { Cart } from "quipu-crdt"; console.log(new Cart("phone").value);';
  assert.equal(execFileSync(process.execPath, ["--input-type=module", "--eval", code], { cwd, encoding: "utf8" }), "[]\n");
}

for (const options of [[], ["--install-links"]]) {
  test(`npm install ${[...options, "of the unbuilt directory"].join(" ")} fails and names the build command`, () => {
    const directory = project();
    assertRefused(npm(directory, "install", ...options, unbuilt()));
    assert.doesNotMatch(readFileSync(join(directory, "package.json"), "utf8"), /quipu-crdt/);
  });
}

test("a directory whose build was interrupted is refused", () => {
  const directory = unbuilt();
  mkdirSync(join(directory, "dist"));
  writeFileSync(join(directory, "dist/index.js"), "");
  assertRefused(npm(project(), "install", directory));
});

test("the unbuilt directory cannot be packed", () => assertRefused(npm(unbuilt(), "pack")));

test("npm install and npm ci work inside the unbuilt directory", () => {
  const directory = unbuilt();
  for (const command of ["install", "ci"]) {
    const { status, output } = npm(directory, command);
    assert.equal(status, 0, output);
  }
});

test("the built directory installs", () => {
  const directory = project();
  const { status, output } = npm(directory, "install", built);
  assert.equal(status, 0, output);
  assertImports(directory);
});

test("the tarball installs with and without scripts, and has no install script", () => {
  const tarball = join(root, execFileSync(process.execPath, [join(built, "pack.js"), root], { encoding: "utf8" }).trim());
  for (const options of [[], ["--ignore-scripts"]]) {
    const directory = project();
    const { status, output } = npm(directory, "install", "--foreground-scripts", ...options, tarball);
    assert.equal(status, 0, output);
    assert.doesNotMatch(output, /prepare/);
    assert.doesNotMatch(readFileSync(join(directory, "package-lock.json"), "utf8"), /hasInstallScript/);
    assertImports(directory);
  }
});
