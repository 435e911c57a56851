// The JavaScript examples of a page of the manual.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** Returns the code blocks in JavaScript and JSX. `path` starts at the root of the repository. */
export function examplesIn(path) {
  const page = readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
  return [...page.matchAll(/^```jsx?\n(.*?)^```/gms)].map(([, code]) => code);
}

/** Runs a module in Node, and returns its output. */
export function runExample(code, variables = {}) {
  const options = { cwd: new URL("..", import.meta.url), encoding: "utf8", env: { ...process.env, ...variables } };
  return execFileSync(process.execPath, ["--input-type=module", "--eval", code], options);
}
