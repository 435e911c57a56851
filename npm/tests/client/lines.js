import { readFileSync } from "node:fs";

/**
 * Counts the lines of a script and of the project's scripts that it imports, without blank lines and
 * comments.
 *
 * @param {URL} file
 * @returns {number}
 */
export function codeLines(file) {
  const code = readFileSync(file, "utf8").replace(/\/\*[^]*?\*\//g, "");
  const imported = [...code.matchAll(/^import .* from "(\.[^"]*)"/gm)].map(([, path]) =>
    codeLines(new URL(path, file)),
  );
  const own = code.split("\n").filter((line) => !/^\s*(\/\/|$)/.test(line)).length;
  return imported.reduce((sum, lines) => sum + lines, own);
}
