// @ts-check
// The commands that test a node outside the browser.

/** @typedef {Record<string, any>} Options */

/** @type {Record<string, string>} */
const FLAGS = {
  workload: "-w", nodeCount: "--node-count", concurrency: "--concurrency", rate: "--rate", timeLimit: "--time-limit", timeSpread: "--time-spread",
  latency: "--latency", latencyDist: "--latency-dist", loss: "--loss", duplicate: "--duplicate",
  nemesis: "--nemesis", nemesisInterval: "--nemesis-interval", quietTime: "--quiet-time",
  maxDelta: "--max-delta", nodeAvailability: "--node-availability", strict: "--strict",
};
/**
 * The languages whose downloads include their runtime: the file, and the flags that run it.
 * @type {Record<string, [string, string]>}
 */
const PROGRAMS = { javascript: ["node.js", "--bin node -- node.js"], python: ["node.py", "--bin python3 -- node.py"] };
/**
 * The other languages, each with the path of the learner's file in a project of `quipu new`.
 * @type {Record<string, string>}
 */
const PROJECT_FILES = { go: "main.go", rust: "src/main.rs" };

/** @type {Record<string, string>} */
export const LANGUAGES = { javascript: "JavaScript", python: "Python", go: "Go", rust: "Rust" };

/**
 * @param {number} count
 * @param {string} noun
 */
export const counted = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

/**
 * The command that writes the project of a task.
 * @param {string} slug
 * @param {string} language
 */
export const newProject = (slug, language) => `quipu new ${slug} --lang ${language}`;

/**
 * The name of the file of a downloaded node, and the commands that test it.
 * @param {{ slug: string, options: Options }} task
 * @param {string} language
 */
export function command({ slug, options }, language) {
  const path = PROJECT_FILES[language];
  if (path) {
    const [file, folder] = [path.replace(/.*\//, ""), `${slug}-${language}`];
    return { file, command: `${newProject(slug, language)} ${folder}\nmv ${file} ${folder}/${path}\ncd ${folder}\nquipu check` };
  }
  const [file, program] = PROGRAMS[language];
  const flags = Object.entries(FLAGS).flatMap(([name, flag]) => (options[name] === undefined ? [] : [options[name] === true ? flag : `${flag} ${options[name]}`]));
  return { file, command: `quipu test ${flags.join(" ")} ${program}` };
}
