// The settings of the shop for the launcher.

/** @type {import("../launcher/pages.js").Application} */
export const application = {
  directory: new URL(".", import.meta.url),
  grant: { user: "ada", write: ["cart:ada", "likes:*"] },
};

export const commands = ["GET likes:sencha", "QUIPU.STATE GET cart:ada"];
