import js from "@eslint/js";
import globals from "globals";

export default [
  { ignores: ["dist", "module"] },
  js.configs.recommended,
  {
    languageOptions: { globals: { ...globals.browser, ...globals.node, ...globals.worker } },
    rules: { "no-unused-vars": ["error", { argsIgnorePattern: "^_", varsIgnorePattern: "^_", destructuredArrayIgnorePattern: "^_" }] },
  },
  // The learner's function stands above this text in a downloaded program.
  { files: ["engine/stdio.js"], languageOptions: { globals: { node: "readonly" } } },
];
