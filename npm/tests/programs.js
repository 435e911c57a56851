// @ts-check
// Finds the programs that the tests of npm/ and web/ need. A missing program fails a test, and never skips it.
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

/** The command that installs each program. */
const INSTALL = {
  cargo: "install Rust, see https://rustup.rs",
  chromedriver: "apt-get install chromium-driver",
  chromium: "apt-get install chromium, or set CHROMIUM to the path of Chromium or Chrome",
  firefox: "apt-get install firefox-esr",
  geckodriver: "micromamba create -p DIR -c conda-forge geckodriver, and add DIR/bin to the PATH",
  go: "apt-get install golang-go, or micromamba create -p DIR -c conda-forge go",
  "nats-server": "cargo xtask setup, and add target/tools/usr/sbin to the PATH",
  nginx: "cargo xtask setup, and add target/tools/usr/sbin to the PATH",
  python3: "apt-get install python3",
  "redis-cli": "apt-get install redis-tools",
};

/**
 * Returns the path of a program on the PATH, or throws an error that says how to install it.
 *
 * @param {keyof typeof INSTALL} name
 * @param {string[]} otherNames
 */
export function program(name, ...otherNames) {
  const directories = (process.env.PATH ?? "").split(delimiter);
  const paths = [name, ...otherNames].flatMap((file) => directories.map((directory) => join(directory, file)));
  const path = paths.find((path) => existsSync(path));
  if (!path) throw new Error(`this test needs ${name}, which is not on the PATH: ${INSTALL[name]}`);
  return path;
}

/** Returns the path of the browser that `CHROMIUM` names, or of the one on the PATH. */
export const chromiumPath = () =>
  process.env.CHROMIUM || program("chromium", "chromium-browser", "google-chrome");
