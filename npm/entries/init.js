// The entry for those who load the module themselves. Here it is inside the script.
import { bytes } from "./module.js";
import { loader } from "./loader.js";

export const init = loader(bytes);

export * from "./classes.js";
