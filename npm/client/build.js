// Writes the CommonJS form of the client and of the token functions into dist/client. ES modules need no
// build.
import { copyFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

/** @param {string} name */
const path = (name) => fileURLToPath(new URL(name, import.meta.url));

const out = path("../dist/client/");
const entryPoints = ["browser.js", "node.js", "token.js"].map(path);

/** @type {(builder: any) => void} */
const setup = (builder) => {
  // The client must share this module with the classes, which have their own CommonJS form.
  builder.onResolve({ filter: /\/lib\/parts\.js$/ }, () => ({ path: "../cjs/lib/parts.js", external: true }));
};
const plugins = [{ name: "library", setup }];
await build({
  entryPoints,
  outdir: out,
  bundle: true,
  format: "cjs",
  platform: "node",
  target: "node26",
  plugins,
});
writeFileSync(`${out}package.json`, '{ "type": "commonjs" }\n');
for (const name of ["types.d.ts", "token.d.ts"]) copyFileSync(path(name), out + name);
