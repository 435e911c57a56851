// The downloads in Rust build, and pass their tests as real processes.

import { test } from "node:test";

import { checkSolutions } from "../downloads.mjs";

test("solutions in Rust pass `quipu test`", () => checkSolutions("rust"));
