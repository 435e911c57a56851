// The commands of the page check a download in Rust.

import { test } from "node:test";

import { checkSolution } from "../downloads.mjs";

test("a downloaded solution in Rust passes `quipu check`", () => checkSolution("rust"));
