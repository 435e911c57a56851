// Builds the course: one HTML file without any other resource.
//
//   node build.mjs           writes dist/index.html
//   node build.mjs --store   also rewrites the committed page; see stored.mjs
//   node build.mjs --serve   builds again at each reload of http://localhost:8000, without minifying

import { createServer } from "node:http";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";

import { build } from "esbuild";

import { inputsMark } from "./inputs.mjs";
import { postersOf, simulatorOf } from "./posters.mjs";
import { firstScene } from "./site/outline.mjs";
import { readChallenges, readLessons, readTasks } from "./site/tasks.mjs";
import { packed, part, readStored, store } from "./stored.mjs";

const path = (name) => fileURLToPath(new URL(name, import.meta.url));

/** Provides the runtime of downloaded programs as the text `quipu:stdio`. */
export const stdio = {
  name: "stdio",
  setup(build) {
    build.onResolve({ filter: /^quipu:stdio$/ }, ({ path }) => ({ path, namespace: "stdio" }));
    build.onLoad({ filter: /.*/, namespace: "stdio" }, async () => {
      const { script } = await bundle("../crates/quipu-lessons/runtimes/js/runtime/stdio.js", { platform: "node", globalName: "quipuRuntime" });
      return { contents: script, loader: "text" };
    });
  },
};

/** Bundles an entry point and returns its outputs by ending. */
export async function bundle(entry, options = {}) {
  const { outputFiles } = await build({
    entryPoints: [path(entry)],
    bundle: true,
    write: false,
    outdir: path("dist"),
    format: "iife",
    target: "es2022",
    charset: "utf8",
    legalComments: "none",
    loader: { ".svg": "dataurl", ".py": "text" },
    // The glue's own way to find its module, which is not used.
    logOverride: { "empty-import-meta": "silent" },
    ...options,
  });
  const text = (ending) => outputFiles.find((file) => file.path.endsWith(ending))?.text ?? "";
  return { script: text(".js"), style: text(".css") };
}

/** Names stay as they are. Short ones would be assigned anew after a small change, and Git would store the whole script again. */
const minified = (minify) => ({ minifyWhitespace: minify, minifySyntax: minify });

/** A script element. The text must not end it early. */
const element = (text, attributes = "") => `<script${attributes}>${text.replaceAll("</script", "<\\/script")}</script>\n`;

/**
 * Returns the simulator's module, compressed in base64, and the script of its workers. If the module is not built, a preview
 * takes both from the committed page, so that the site can be changed without a compiler for WebAssembly.
 */
async function simulator(minify, isPreview) {
  if (existsSync(path("module"))) {
    const module = packed(readFileSync(path("module/quipu_web_bg.wasm")));
    return { module, worker: (await bundle("engine/worker.js", minified(minify))).script };
  }
  if (!isPreview) throw new Error("The simulator is not built in web/module. Build it with: cargo xtask web");
  console.error("The simulator is that of the committed page. `cargo xtask web` builds it anew.");
  const page = readStored();
  return { module: part(page, "module"), worker: part(page, "worker") };
}

/** Returns the tasks, lessons and challenges, with the conditions and pictures that pages show before the simulator has started. */
async function course(simulator) {
  const tasks = [];
  for (const task of readTasks()) {
    const conditions = await simulator.call("conditions", task.options);
    tasks.push({ ...task, conditions, posters: await postersOf(simulator, task, task.cluster) });
  }
  const lessons = readLessons();
  for (const { figure } of lessons) {
    if (figure) figure.posters = await postersOf(simulator, figure, figure.cluster);
  }
  const [name, scene] = firstScene(tasks);
  return { tasks, lessons, challenges: readChallenges(), first: await postersOf(simulator, tasks.find((task) => task.name === name), scene) };
}

/** Returns the course as one HTML document. */
export async function page({ minify, isPreview = false }) {
  const { module, worker } = await simulator(minify, isPreview);
  const running = simulatorOf(worker, gunzipSync(Buffer.from(module, "base64")));
  const data = await course(running);
  running.stop();
  const { script, style } = await bundle("site/main.js", { ...minified(minify), plugins: [stdio] });
  const scripts = [
    // `quipu learn --html DIR --without-solutions` changes this element. It has no `<`.
    element(JSON.stringify(data).replaceAll("<", "\\u003c"), ' id="tasks" type="application/json"'),
    element(module, ' id="module" type="text/plain"'), element(worker, ' id="worker" type="text/plain"'), element(script),
  ];
  // A function as replacement, because `$&` and the like have a meaning in a text.
  return readFileSync(path("site/index.html"), "utf8")
    // By this mark, `quipu learn` recognizes its own page.
    .replace("<!doctype html>", `<!doctype html>\n<!-- quipu learn -->${isPreview ? "" : `\n${inputsMark()}`}`)
    .replace("<!-- style -->", () => `<style>${style}</style>`)
    .replace("<!-- script -->", () => scripts.join(""));
}

function serve(port) {
  const answer = async (request, response) => {
    if (request.url !== "/") return response.writeHead(404).end();
    try {
      response.setHeader("content-type", "text/html").end(await page({ minify: false, isPreview: true }));
    } catch (error) {
      response.writeHead(500).end(String(error));
    }
  };
  createServer(answer).listen(port, "127.0.0.1", () => console.log(`http://localhost:${port}`));
}

if (process.argv[1] === path("build.mjs")) {
  if (process.argv.includes("--serve")) {
    serve(8000);
  } else {
    const stores = process.argv.includes("--store");
    const html = await page({ minify: true, isPreview: !stores && !existsSync(path("module")) });
    mkdirSync(path("dist"), { recursive: true });
    writeFileSync(path("dist/index.html"), html);
    if (stores) store(html);
  }
}
