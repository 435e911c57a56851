// The settings of the notes for the launcher.

/** @type {import("../launcher/pages.js").Application} */
export const application = {
  directory: new URL(".", import.meta.url),
  grant: { write: ["note:*"] },
};

export const commands = ["QUIPU.STATE GET note:trip"];
