// For pages without a bundler: the classes are ready after the import. The browser compiles the module while it loads the file.
import { init } from "./dist/init.file.js";

await init();

export * from "./dist/classes.js";
