// Chromium for the tests: the one that `CHROMIUM` names, or that is on the PATH.
import { chromium } from "playwright-core";
import { chromiumPath } from "./programs.js";

export function launch() {
  return chromium.launch({ executablePath: chromiumPath(), args: ["--disable-quic", "--disable-background-networking"] });
}
