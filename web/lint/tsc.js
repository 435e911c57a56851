// The TypeScript check of `cargo xtask lint`. Run it in the root of the repository: `node web/lint/tsc.js FILE...`.
//
// The `tsc` command also reports errors in imported files, which may be exempt. This script reports only those in the given files.
import { readFileSync } from "node:fs";
import { dirname, resolve, sep } from "node:path";
import ts from "typescript";

/** Directories that a clean clone lacks. The compiler never sees them, so the result does not depend on earlier builds. */
const hidden = ["web/module", "npm/dist", "npm/node_modules"].map((directory) => resolve(directory) + sep);

/** Modules that the WebAssembly builds generate. */
const generated = /\/(quipu_web|quipu_js|classes|packed)\.js$|\/dist\/|^quipu-crdt($|\/)/;

/** Packages that only `cargo xtask npm` installs. */
const npmPackages = Object.keys(JSON.parse(readFileSync("npm/package.json", "utf8")).devDependencies);

/** The error code of "Cannot find module". */
const moduleNotFound = 2307;

/**
 * Parsed declarations of installed packages. Both projects use those of Node and the browser.
 *
 * @type {Map<string, ts.SourceFile | undefined>}
 */
const parsedFiles = new Map();

/** @param {string} file */
const isInNpm = (file) => resolve(file).startsWith(resolve("npm") + sep);

/**
 * Returns true for the import of a module that exists only after a build. Such an import has the type `any`.
 *
 * @param {ts.Diagnostic} diagnostic
 */
function needsBuild({ code, file, start = 0, length = 0 }) {
  if (code !== moduleNotFound || !file) return false;
  const specifier = file.text.slice(start + 1, start + length - 1);
  return generated.test(specifier) || (isInNpm(file.fileName) && npmPackages.some((name) => `${specifier}/`.startsWith(`${name}/`)));
}

/**
 * Returns the errors in `files`, with the compiler options of `tsconfig` in strict mode.
 *
 * @param {string} tsconfig
 * @param {string[]} files
 * @returns {ts.Diagnostic[]}
 */
function check(tsconfig, files) {
  const { config, error } = ts.readConfigFile(tsconfig, ts.sys.readFile);
  if (error) return [error];
  const parsed = ts.parseJsonConfigFileContent(config, ts.sys, resolve(dirname(tsconfig)));
  const options = { ...parsed.options, strict: true, checkJs: true, typeRoots: [resolve("web/node_modules/@types")] };
  const host = ts.createCompilerHost(options);
  host.fileExists = (file) => !hidden.some((directory) => resolve(file).startsWith(directory)) && ts.sys.fileExists(file);
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors;
  const parse = host.getSourceFile;
  host.getSourceFile = (file, ...rest) => {
    if (!file.includes("/node_modules/") || !parsedFiles.has(file)) parsedFiles.set(file, parse(file, ...rest));
    return parsedFiles.get(file);
  };
  const declarations = parsed.fileNames.filter((file) => file.endsWith(".d.ts"));
  const program = ts.createProgram([...declarations, ...files.map((file) => resolve(file))], options, host);
  const errors = files.flatMap((file) => {
    const source = program.getSourceFile(resolve(file));
    if (!source) throw new Error(`TypeScript cannot load ${file}`);
    return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)];
  });
  return [...parsed.errors, ...program.getOptionsDiagnostics(), ...errors.filter((diagnostic) => !needsBuild(diagnostic))];
}

const files = process.argv.slice(2);
const errors = [
  ...check("npm/tsconfig.json", files.filter(isInNpm)),
  ...check("web/tsconfig.json", files.filter((file) => !isInNpm(file))),
];
process.stdout.write(ts.formatDiagnostics(errors, ts.createCompilerHost({})));
process.exitCode = errors.length > 0 ? 1 : 0;
