// Makes a program for `quipu test --bin` from the source of a node: the source, followed by the runtime.

import nodePython from "../../crates/quipu-lessons/runtimes/python/runtime/member.py";
import stdioPython from "../../crates/quipu-lessons/runtimes/python/runtime/stdio.py";
import stdioJavaScript from "quipu:stdio";

const HEADS = { javascript: "#!/usr/bin/env node\n", python: "#!/usr/bin/env python3\n" };
const RUNTIMES = {
  javascript: `${stdioJavaScript}quipuRuntime.serve(() => node);\n`,
  python: `${nodePython}\n\n${stdioPython.replace(/^from member import .*\n/m, "")}\n\nserve(lambda: node)\n`,
};

/** Returns the program. A source in Go or Rust stays as it is, because `quipu new` writes its runtime. */
export function download(source, language) {
  if (!RUNTIMES[language]) return source;
  const comment = language === "python" ? "#" : "//";
  return `${HEADS[language]}${source.trimEnd()}\n\n\n${comment} --- The runtime, which needs no changes ---\n\n${RUNTIMES[language]}`;
}
