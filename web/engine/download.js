// Makes a program for `quipu test --bin` from the source of a node: the source, followed by the runtime.

import nodePython from "../../crates/quipu-lessons/runtimes/python/runtime/member.py";
import runtimeGo from "../../crates/quipu-lessons/runtimes/go/runtime.go";
import storeGo from "../../crates/quipu-lessons/runtimes/go/store.go";
import stdioPython from "../../crates/quipu-lessons/runtimes/python/runtime/stdio.py";
import stdioJavaScript from "quipu:stdio";

const HEADS = { javascript: "#!/usr/bin/env node\n", python: "#!/usr/bin/env python3\n", go: "" };
const RUNTIMES = {
  javascript: `${stdioJavaScript}quipuRuntime.serve(() => node);\n`,
  python: `${nodePython}\n\n${stdioPython.replace(/^from member import .*\n/m, "")}\n\nserve(lambda: node)\n`,
  go: `${runtimeGo}\n${storeGo}`,
};

/** Returns the program. In Rust, the runtime is the crate `quipu-maelstrom`. */
export function download(source, language) {
  if (language === "rust") return source;
  const comment = language === "python" ? "#" : "//";
  const program = `${HEADS[language]}${source.trimEnd()}\n\n\n${comment} --- The runtime, which needs no changes ---\n\n${RUNTIMES[language]}`;
  return language === "go" ? withOneHead(program) : program;
}

/** Joins the package clauses and imports of several files in Go, because they may only stand at the beginning. */
function withOneHead(program) {
  const imports = new Set();
  const rest = program.replace(/^import (?:\(([^)]*)\)|(.*))\n+/gm, (_, many, one) => {
    for (const name of (many ?? one).match(/"[^"]*"/g)) imports.add(name);
    return "";
  });
  const [comment, ...parts] = rest.split(/^package main\n+/m);
  return `${comment}package main\n\nimport (\n${[...imports].sort().map((name) => `\t${name}\n`).join("")})\n\n${parts.join("")}`.replace(/\n{3,}/g, "\n\n");
}
