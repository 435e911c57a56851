// The ESLint configuration of `cargo xtask lint`: the rules of web/, applied to the whole repository.
import typescript from "typescript-eslint";
import web from "../eslint.config.js";

export default [
  // File patterns stay relative to web/. Ignore patterns are dropped, because the caller selects the files.
  ...web.filter((entry) => !("ignores" in entry)).map((entry) => ("files" in entry ? { ...entry, basePath: "web" } : entry)),
  { files: ["**/*.jsx"], languageOptions: { parserOptions: { ecmaFeatures: { jsx: true } } } },
  // The course calls the function `node` of each task.
  { files: ["crates/quipu-lessons/{topics,challenges}/**/*.js"], rules: { "no-unused-vars": ["error", { argsIgnorePattern: "^_", varsIgnorePattern: "^(_|node$)" }] } },
  ...typescript.configs.recommended.map((entry) => ({ ...entry, files: ["**/*.{ts,mts,cts,tsx}"] })),
];
