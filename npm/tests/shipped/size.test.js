// A page gets only the modules of the classes that it imports.
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";

/** The imported names, the families of the bundled modules, and the limit of the script in kB with gzip. */
const pages = [
  ["Parts", [], 3.2],
  ["Cart", ["cart"], 227],
  ["Document", ["document"], 313],
  ["Text", ["text"], 200],
  ["Parts, PnCounter, Text", ["counters", "text"], 300],
];

for (const [names, families, limit] of pages) {
  test(`a page with ${names} has at most ${limit} kB`, async (context) => {
    const stdin = { contents: `import { ${names} } from "quipu-crdt"; console.log(${names});`, resolveDir: fileURLToPath(new URL(".", import.meta.url)) };
    const { metafile, outputFiles } = await build({ stdin, bundle: true, minify: true, target: ["es2020", "safari14"], write: false, metafile: true });
    const inputs = Object.keys(Object.values(metafile.outputs)[0].inputs);
    assert.deepEqual(inputs.flatMap((path) => path.match(/(\w+)\/packed\.js$/)?.[1] ?? []).sort(), families);
    const size = gzipSync(outputFiles[0].contents).length / 1000;
    context.diagnostic(`${size} kB`);
    assert.ok(size <= limit, `${size} kB`);
  });
}
