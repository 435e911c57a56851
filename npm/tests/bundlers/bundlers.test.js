// The package in fresh projects: installed from the packed file, built by each bundler without settings, and run in Chromium or Node.
// tests/README.md has the table of results; `QUIPU_TABLE=write npm run test:bundlers` writes it.
import assert from "node:assert/strict";
import { copyFileSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";
import { serve } from "../../example/serve.js";
import { launch } from "../browser.js";
import { expected } from "./app/shared.js";
import { program, project, root, run, serving, tool, version } from "./tools.js";

/** The columns of the table, with the scripts that test them. */
const sources = { page: "page.js", init: "init.js", worker: "worker-page.js" };
const columns = Object.keys(sources);
/** @type {Map<string, Map<string, string>>} */
const table = new Map();
let browser;

before(async () => (browser = await launch()));
after(async () => {
  await browser.close();
  rmSync(root, { recursive: true, force: true });
});

/** Tests one cell of the table. `result` is what the table says if it works. */
function cell(row, column, check, result = "yes") {
  if (!table.has(row)) table.set(row, new Map());
  test(`${row}: ${column}`, { timeout: 120_000 }, async () => {
    await check();
    table.get(row).set(column, result);
  });
}

/** Opens a page and checks its result. Returns the paths that it loaded. */
async function shows(address) {
  const page = await browser.newPage();
  const loaded = [];
  page.on("request", (request) => loaded.push(request.url()));
  const failed = new Promise((_, reject) => page.on("pageerror", reject));
  try {
    await page.goto(address);
    const result = await Promise.race([failed, page.waitForFunction(() => globalThis.result)]);
    assert.equal(await result.jsonValue(), expected);
  } finally {
    await page.close();
  }
  return loaded;
}

/** A page with the script, as a template of a bundler would have it. */
const html = (script, attributes = "") => `<!doctype html>
<meta charset="utf-8">
<link rel="icon" href="data:,">
<script src="${script}" ${attributes}></script>
`;

/** The policy of a strict site: no scripts of others, and no `eval`. */
const strict = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; img-src data:";

/** Shows a built page. */
async function showsBuilt(folder, { attributes = "", query = "", policy = strict } = {}) {
  writeFileSync(join(folder, "index.html"), html("page.js", attributes));
  const { server, address } = await serve(pathToFileURL(`${folder}/`), { "content-security-policy": policy });
  try {
    return await shows(`${address}index.html${query}`);
  } finally {
    server.close();
  }
}

const isModule = (url) => new URL(url).pathname.endsWith(".wasm");

for (const name of ["vite-6", "vite-7", "vite-8"]) {
  const [vite, title] = [program(name, "vite"), `Vite ${version(name)}`];
  let folder;
  for (const column of columns) {
    cell(`${title}, development`, column, async () => {
      folder ??= project(name);
      writeFileSync(join(folder, "index.html"), html(`/${sources[column]}`, 'type="module"'));
      const loaded = await serving(folder, [vite, "--host", "127.0.0.1"], shows);
      assert.ok(loaded.some((url) => url.includes("/.vite/deps/quipu-crdt")), "the optimizer has bundled the package");
    });
    cell(`${title}, build and preview`, column, async () => {
      writeFileSync(join(folder, "index.html"), html(`/${sources[column]}`, 'type="module"'));
      await run(folder, vite, "build");
      const loaded = await serving(folder, [vite, "preview", "--host", "127.0.0.1"], shows);
      assert.equal(loaded.some(isModule), column === "init", "only `init` loads a file");
    });
  }
}

{
  const webpack = tool("webpack");
  const title = `webpack ${version("webpack")}`;
  const build = (context, entry, path, options) => new Promise((resolve, reject) => {
    const settings = { context, entry: { page: `./${entry}` }, output: { path }, ...options };
    webpack(settings, (error, stats) => (error ?? stats.hasErrors() ? reject(error ?? new Error(stats.toString("errors-only"))) : resolve()));
  });
  for (const mode of ["development", "production"]) {
    let folder;
    for (const column of columns) {
      cell(`${title}, ${mode}`, column, async () => {
        folder ??= project(`webpack-${mode}`);
        const out = join(folder, "dist", column);
        await build(folder, sources[column], out, { mode });
        // For development, webpack evaluates strings.
        const loaded = await showsBuilt(out, mode === "development" ? { policy: "" } : {});
        assert.equal(loaded.some(isModule), column === "init", "only `init` loads a file");
      });
    }
  }
  for (const column of ["page", "init"]) {
    cell(`${title}, for Node`, column, async () => {
      const folder = project(`webpack-node-${column}`);
      await build(folder, sources[column], join(folder, "dist"), { mode: "production", target: "node" });
      writeFileSync(join(folder, "dist", "package.json"), "{}");
      assert.equal(await run(root, join(folder, "dist", "page.js")), `${expected}\n`);
    });
  }
}

const esbuild = tool("esbuild");
{
  const title = `esbuild ${version("esbuild")}`;
  let folder;
  const build = (options) => esbuild.build({ absWorkingDir: (folder ??= project("esbuild")), bundle: true, logLevel: "silent", ...options });
  for (const column of columns) {
    cell(title, column, async () => {
      // A worker is a file of its own, which esbuild builds if it is named.
      const entries = column === "worker" ? ["worker.js"] : [];
      const outdir = join("dist", column);
      const entryPoints = [{ in: sources[column], out: "page" }, ...entries];
      await build({ entryPoints, outdir, ...(column === "worker" ? { format: "esm" } : {}) });
      await showsBuilt(join(folder, outdir), { attributes: column === "worker" ? 'type="module"' : "" });
    });
  }
  for (const [format, name] of [["esm", "page.mjs"], ["cjs", "page.cjs"]]) {
    for (const column of ["page", "init"]) {
      cell(`${title}, for Node (${format})`, column, async () => {
        const outfile = join("server", column, name);
        await build({ entryPoints: [sources[column]], outfile, platform: "node", format });
        // The bundle runs without the package.
        copyFileSync(join(folder, outfile), join(root, name));
        assert.equal(await run(root, name), `${expected}\n`);
      });
    }
  }
  cell("a service worker, by esbuild", "worker", async () => {
    await build({ entryPoints: [{ in: "service-page.js", out: "page" }, "service-worker.js"], outdir: "dist/service" });
    await showsBuilt(join(folder, "dist/service"));
  });
  cell("one HTML file without a server, by esbuild", "page", async () => {
    const { outputFiles } = await build({ entryPoints: ["page.js"], write: false, minify: true, target: ["es2020", "safari14"] });
    const file = join(folder, "single.html");
    writeFileSync(file, `<!doctype html><meta charset="utf-8"><link rel="icon" href="data:,"><script>${outputFiles[0].text}</script>`);
    await shows(pathToFileURL(file).href);
  });
}

{
  const { rollup } = tool("rollup");
  const { nodeResolve } = tool("@rollup/plugin-node-resolve");
  const title = `Rollup ${version("rollup")} with node-resolve`;
  let folder;
  const build = async (column, options) => {
    folder ??= project("rollup");
    const input = { page: join(folder, sources[column]), ...(column === "worker" ? { worker: join(folder, "worker.js") } : {}) };
    const dir = join(folder, "dist", column);
    const bundle = await rollup({ input, plugins: [nodeResolve(options)] });
    await bundle.write({ dir });
    return dir;
  };
  for (const column of columns) {
    cell(title, column, async () => void (await showsBuilt(await build(column), { attributes: 'type="module"' })));
  }
  cell(`${title} and its option \`browser\``, "init", async () => {
    const dir = await build("init", { browser: true });
    await assert.rejects(showsBuilt(dir, { attributes: 'type="module"' }), /pass its address to init/);
    const dist = join(folder, "node_modules/quipu-crdt/dist");
    copyFileSync(join(dist, "quipu_js_bg.wasm"), join(dir, "all.wasm"));
    copyFileSync(join(dist, "text/quipu_js_bg.wasm"), join(dir, "text.wasm"));
    await showsBuilt(dir, { attributes: 'type="module"', query: "?modules" });
  }, "with explicit URLs");
}

{
  let folder;
  /** Compiles to CommonJS, as TypeScript does. */
  const required = async (column) => {
    folder ??= project("node");
    await esbuild.build({ absWorkingDir: folder, entryPoints: [sources[column]], outfile: `${column}.cjs`, bundle: true, packages: "external",
      platform: "node" });
    return join(folder, `${column}.cjs`);
  };
  for (const column of ["page", "init"]) {
    cell("Node, CommonJS", column, async () => assert.equal(await run(root, await required(column)), `${expected}\n`));
    cell("Node, ES modules", column, async () => assert.equal(await run(folder, sources[column]), `${expected}\n`));
    cell(`tsx ${version("tsx")}`, column, async () => {
      copyFileSync(join(folder, sources[column]), join(folder, `${column}.ts`));
      assert.equal(await run(folder, program("tsx"), `${column}.ts`), `${expected}\n`);
    });
  }
  cell(`Jest ${version("jest")}`, "page", async () => {
    await required("page");
    await run(folder, program("jest"), "--silent", "--testMatch", "**/jest.test.cjs");
  });
}

test("tests/README.md has this table", () => {
  const lines = [...table].map(([row, cells]) => `| ${[row, ...columns.map((column) => cells.get(column) ?? "–")].join(" | ")} |`);
  const made = ["| tested with | `quipu-crdt` | `quipu-crdt/init` | in a worker |", "|---|---|---|---|", ...lines].join("\n");
  const file = new URL("../README.md", import.meta.url);
  const readme = readFileSync(file, "utf8");
  const found = /^\| tested with .*\n(\|.*\n)*/m;
  if (process.env.QUIPU_TABLE === "write") writeFileSync(file, readme.replace(found, () => `${made}\n`));
  assert.equal(readFileSync(file, "utf8").match(found)?.[0], `${made}\n`, "QUIPU_TABLE=write writes the table");
});
