// Makes the package's entries from the WebAssembly modules and their glue, which `cargo xtask npm` has put into dist.
//
// dist has the module with all classes, and dist/FAMILY the module of one family of classes.
import { copyFileSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { buildSync, transformSync } from "esbuild";
import { letters, single } from "./entries/letters.js";
import { classNames, declarations, source } from "./wrappers.js";

/** The features of Cargo.toml. `prepare.js` looks for the last file of the last one. */
const families = ["counters", "document", "maps", "registers", "sets", "cart", "text"];

/** The families that are also entries of the package, such as `quipu-crdt/cart`. */
const exported = ["cart", "text"];

const root = fileURLToPath(new URL(".", import.meta.url));

/** @param {string} path */
const read = (path) => readFileSync(root + path, "utf8");

/**
 * @param {string} path
 * @param {string} content
 */
const write = (path, content) => writeFileSync(root + path, content);

/** @param {string} code */
const commonJs = (code) => transformSync(code, { format: "cjs", platform: "node", target: "node26" }).code;

/**
 * Writes bytes as text, for `entries/module.js`.
 *
 * @param {Uint8Array} bytes
 */
function pack(bytes) {
  const counts = new Uint32Array(256);
  for (const byte of bytes) counts[byte]++;
  const order = Array.from(counts.keys()).sort((one, other) => counts[other] - counts[one]);
  const pairs = letters.slice(single).flatMap((first) => letters.map((second) => first + second));
  /** @type {string[]} */
  const codes = [];
  [...letters.slice(0, single), ...pairs].forEach((code, rank) => (codes[order[rank]] = code));
  const packed = Array.from(bytes, (byte) => codes[byte]).join("");
  return `/** @type {number[]} */\nexport const order = ${JSON.stringify(order)};\nexport const packed = "${packed}";\n`;
}

/**
 * Rewrites the destructuring in the glue, which esbuild refuses for Safari 14.
 *
 * @param {string} glue
 */
function plain(glue) {
  return glue
    .replace(/\(\{(\w+)\} = \1\)/g, "$1 = $1.$1;")
    .replace("const { instance, module } = await", "const loaded = await")
    .replace(/(const loaded = [^}]*__wbg_finalize_init\()instance, module\)/, "$1loaded.instance, loaded.module)");
}

/**
 * Writes a module as a script, with the classes that compile it when they are first used.
 *
 * @param {string} folder
 * @param {string} lib the path of `lib` from there
 */
function writeInlined(folder, lib) {
  write(`${folder}/quipu_js.js`, plain(read(`${folder}/quipu_js.js`)));
  write(`${folder}/packed.js`, pack(readFileSync(`${root}${folder}/quipu_js_bg.wasm`)));
  for (const name of ["letters.js", "module.js"]) copyFileSync(`${root}entries/${name}`, `${root}${folder}/${name}`);
  write(`${folder}/index.js`, source(read(`${folder}/quipu_js.d.ts`), { lib, inlined: true }));
}

/**
 * Writes the rest of an entry: its variant with `init`, its types, and both for CommonJS.
 *
 * @param {string} folder
 * @param {string} up the path of dist from there
 */
function writeEntry(folder, up) {
  const types = read(`${folder}/quipu_js.d.ts`);
  const parts = (/** @type {string} */ file) => (folder === "dist" ? `export { Parts } from "${file}";\n` : "");
  const classes = (/** @type {string} */ lib, /** @type {boolean} */ inlined) => source(types, { lib, inlined }) + parts(`${lib}/parts.js`);
  for (const name of ["init.js", "init.file.js", "loader.js"]) write(`${folder}/${name}`, read(`entries/${name}`));
  write(`${folder}/classes.js`, classes(`${up}../lib`, false));

  mkdirSync(`${root}${folder}/cjs`, { recursive: true });
  for (const target of [folder, `${folder}/cjs`]) {
    for (const name of ["index.d.ts", "init.d.ts"]) write(`${target}/${name}`, read(`entries/${name}`));
    write(`${target}/types.d.ts`, read("lib/types.d.ts"));
    write(`${target}/classes.d.ts`, declarations(types) + parts("./types.js"));
  }

  // Only Node and its tools load CommonJS, so the module is read from the disk.
  write(`${folder}/cjs/package.json`, '{ "type": "commonjs" }\n');
  for (const name of ["init.js", "loader.js", "quipu_js.js"]) write(`${folder}/cjs/${name}`, commonJs(read(`${folder}/${name}`)));
  write(`${folder}/cjs/classes.js`, commonJs(classes(`${up}../cjs/lib`, false)));
  write(`${folder}/cjs/index.js`, commonJs(classes(`${up}../cjs/lib`, true)));
  write(`${folder}/cjs/module.js`, `const { readFileSync } = require("node:fs");
const { join } = require("node:path");
exports.bytes = () => readFileSync(join(__dirname, "../quipu_js_bg.wasm"));
`);
}

/**
 * Writes the bindings for CommonJS. They have the extension `.cjs` in place of a `package.json`, which would hide the name
 * of this package from them.
 */
function writeBindings() {
  mkdirSync(`${root}dist/bindings`, { recursive: true });
  for (const name of ["codemirror", "react"]) {
    const entryPoints = [`bindings/${name}.js`];
    const external = ["../lib/*"];
    const bundle = buildSync({ absWorkingDir: root, entryPoints, external, packages: "external", bundle: true, format: "esm", write: false });
    write(`dist/bindings/${name}.cjs`, commonJs(bundle.outputFiles[0].text.replaceAll('"../lib/', '"../cjs/lib/')));
    write(`dist/bindings/${name}.d.cts`, read(`bindings/${name}.d.ts`));
  }
}

/** The main entry only re-exports, so that a bundler leaves out the families that a page does not import. */
function mainEntry() {
  const lines = families.map((family) => {
    return `export { ${classNames(read(`dist/${family}/quipu_js.d.ts`)).join(", ")} } from "./${family}/index.js";\n`;
  });
  return `// Generated by build.js.
${lines.join("")}export { Parts } from "../lib/parts.js";

/** Does nothing: these classes load their modules themselves. */
export function initSync() {}
`;
}

mkdirSync(`${root}dist/cjs/lib`, { recursive: true });
for (const name of readdirSync(`${root}lib`).filter((name) => name.endsWith(".js"))) {
  write(`dist/cjs/lib/${name}`, commonJs(read(`lib/${name}`)));
}
writeBindings();
writeInlined("dist", "../lib");
write("dist/index.js", mainEntry());
writeEntry("dist", "");
for (const family of families) {
  writeInlined(`dist/${family}`, "../../lib");
  if (exported.includes(family)) writeEntry(`dist/${family}`, "../");
}
