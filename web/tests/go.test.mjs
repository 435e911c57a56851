// The downloads in Go build, and pass their tests as real processes.

import { test } from "node:test";

import { checkSolutions } from "./downloads.mjs";

test("solutions in Go pass `quipu test`", () => checkSolutions("go"));
