// Stops npm from installing or packing this directory before it is built.
//
// npm runs the script `prepare` for a directory, but not when it installs a tarball.
import { existsSync, realpathSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";

const directory = dirname(fileURLToPath(import.meta.url));
const { npm_command: command, npm_config_global: isGlobal, npm_config_local_prefix: project } = process.env;

// `npm ci` in this directory installs the tools of the build, so it must work before the build.
const isOwnProject = project !== undefined && realpathSync(project) === directory && isGlobal !== "true";
const installsBuildTools = isOwnProject && !["pack", "publish", "link"].includes(command ?? "");

// The build writes this file last.
const isBuilt = existsSync(`${directory}/dist/text/cjs/module.js`);

if (!isBuilt && !installsBuildTools) {
  console.error(`quipu-crdt is not built. Build it, which needs Rust but runs no tests, and then repeat this command:

    cd "${dirname(directory)}" && cargo xtask npm

Or install the tarball quipu-crdt-*.tgz of a release, which needs no Rust.`);
  process.exitCode = 1;
}
