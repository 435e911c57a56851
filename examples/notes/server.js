// The settings of the notes for the launcher.

/** @type {import("../launcher/pages.js").Application} */
export const application = {
  directory: new URL(".", import.meta.url),
  grant: (user) => ({ user: user ?? "guest", write: ["note:*"] }),
  // Each site then saves notes on its own, also while it cannot reach the other.
  settings: ["--merge", "note:"],
};

export const commands = ["QUIPU.STATE GET note:trip"];
