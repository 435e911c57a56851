// The tests of the browser guide, on the examples of the last release's guide.
process.env.QUIPU_GUIDE = "tests/last-release/browser.txt";
await import("./guide.test.js");
