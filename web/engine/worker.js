// A worker: gets the simulator's module first, then runs one call after the other.

import { calls, load } from "./simulator.js";

self.onmessage = async ({ data }) => {
  try {
    if (data.module) {
      self.pageAddress = data.pageAddress;
      self.pyodideFiles = data.pyodideFiles;
      return load(data.module);
    }
    const result = await calls[data.call](...data.args);
    // A worker that ran out of memory would keep it.
    self.postMessage({ result, isFatal: result?.problem?.isMemory === true });
  } catch (error) {
    const isFatal = error instanceof WebAssembly.RuntimeError;
    self.postMessage({ error: String(error?.message ?? error), isFatal });
  }
};
