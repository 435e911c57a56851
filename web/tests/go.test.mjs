// The commands of the page check a download in Go.

import { test } from "node:test";

import { checkSolution } from "./downloads.mjs";

test("a downloaded solution in Go passes `quipu check`", () => checkSolution("go"));
