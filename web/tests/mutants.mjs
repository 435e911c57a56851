// @ts-check
// Derives programs from a reference solution, each by one small change.

import { parse } from "acorn";

/**
 * @typedef {any} Syntax A node of Acorn's syntax tree.
 * @typedef {(node: Syntax, text: (node: Syntax) => string) => string[]} Operator Returns the replacements of a node.
 * @typedef {{ operator: string, name: string, source: string, logging: string }} Mutant `name` shows the change, and is unique in its
 *   solution. `logging` is the same program, but prints a line at each moment at which the changed code runs.
 */

/**
 * The replacements of each comparison: its negation, and the other side of its boundary.
 * @type {Record<string, string[]>}
 */
const COMPARISONS = { "===": ["!=="], "!==": ["==="], ">": ["<=", ">="], "<": [">=", "<="], ">=": ["<", ">"], "<=": [">", "<"] };

/** @type {Record<string, string[]>} */
const ARITHMETIC = { "+": ["-"], "-": ["+"], "+=": ["-=", "="], "-=": ["+=", "="], "??=": ["="], "||=": ["="] };

/** The function that a logging mutant calls. */
const LOGGER = `
var loggedAt;
function logChange() {
  if (loggedAt !== performance.now()) console.log("changed");
  loggedAt = performance.now();
}`;

/** The binary operators whose operands cannot be exchanged. `+` is among them only if it joins a string literal. */
const NON_COMMUTATIVE = new Set(["-", "/", "%", "**", "<", "<=", ">", ">=", "<<", ">>", ">>>", "in", "instanceof", "??"]);

/** Functions whose arguments commute. */
const COMMUTATIVE = new Set(["Math.max", "Math.min"]);

const isString = (/** @type {Syntax} */ { type, value }) => type === "TemplateLiteral" || typeof value === "string";

const STATEMENTS = new Set(["ExpressionStatement", "IfStatement", "ForInStatement", "ForOfStatement"]);

/** @type {(table: Record<string, string[]>) => Operator} */
const swapping = (table) => ({ left, operator, right }, text) =>
  (left && table[operator] ? table[operator].map((other) => `${text(left)} ${other} ${text(right)}`) : []);

/** @type {Record<string, Operator>} */
export const OPERATORS = {
  await: (node, text) => (node.type === "AwaitExpression" ? [text(node.argument)] : []),
  retry: (node, text) => (node.type === "ForStatement" && !node.test ? [1, 3].map((tries) => `for (let i = 0; i < ${tries}; i++) ${text(node.body)}`) : []),
  maximum(node, text) {
    if (node.type !== "CallExpression" || text(node.callee) !== "Math.max") return [];
    const [a, b] = node.arguments.map(text);
    return [a, b, `Math.min(${a}, ${b})`, `(${a}) + (${b})`];
  },
  half(node, text) {
    const isPair = node.type === "LogicalExpression" || (node.type === "BinaryExpression" && node.operator in ARITHMETIC);
    return isPair ? [text(node.left), text(node.right)] : [];
  },
  statement: (node) => (STATEMENTS.has(node.type) ? [";"] : []),
  field(node, text) {
    if (node.type !== "ObjectExpression") return [];
    /** @type {string[]} */
    const fields = node.properties.map(text);
    return fields.map((_, dropped) => `{ ${fields.filter((_, index) => index !== dropped).join(", ")} }`);
  },
  condition: (node, text) => (node.type === "IfStatement" ? [`if (true) ${text(node.consequent)}`] : []),
  comparison: swapping(COMPARISONS),
  arithmetic: swapping(ARITHMETIC),
  exchange(node, text) {
    const { type, left, operator, right } = node;
    if (type === "BinaryExpression" || type === "LogicalExpression") {
      const operand = (/** @type {Syntax} */ side) => (side.left || side.test ? `(${text(side)})` : text(side));
      const isOrdered = NON_COMMUTATIVE.has(operator) || (operator === "+" && [left, right].some(isString));
      return isOrdered ? [`${operand(right)} ${operator} ${operand(left)}`] : [];
    }
    if (type !== "CallExpression" || COMMUTATIVE.has(text(node.callee))) return [];
    /** @type {string[]} */
    const all = node.arguments.map(text);
    return all.flatMap((one, at) => (at === 0 || one === all[at - 1] ? [] : `${text(node.callee)}(${all.toSpliced(at - 1, 2, one, all[at - 1]).join(", ")})`));
  },
};

/**
 * Returns a node of a syntax tree and all nodes below it.
 * @param {Syntax} node
 * @returns {Syntax[]}
 */
function descendants(node) {
  return [node, ...Object.values(node).flat().filter((child) => typeof child?.type === "string").flatMap(descendants)];
}

/**
 * Names a change by the first line of the code before and after it.
 * @param {string} before
 * @param {string} after
 */
function nameOf(before, after) {
  const line = (/** @type {string} */ code) => code.replace(/\) \{\n[^]*/, ") {…}").replace(/\s+/g, " ");
  return after === ";" ? `without ${line(before)}` : `${line(before)} → ${line(after)}`;
}

/**
 * Returns all mutants of a program in JavaScript.
 * @param {string} source
 * @returns {Mutant[]}
 */
export function mutantsOf(source) {
  const text = (/** @type {Syntax} */ { start, end }) => source.slice(start, end);
  /** @type {Map<string, number>} */
  const uses = new Map();
  return descendants(parse(source, { ecmaVersion: "latest" })).flatMap((node) =>
    Object.entries(OPERATORS).flatMap(([operator, replacements]) => replacements(node, text).map((replacement) => {
      const name = nameOf(text(node), replacement);
      const use = (uses.get(name) ?? 0) + 1;
      uses.set(name, use);
      // Parentheses keep the precedence.
      const code = node.type.endsWith("Expression") ? `(${replacement})` : replacement;
      const logged = node.type.endsWith("Expression") ? `(logChange(), ${code})` : `{ logChange(); ${code} }`;
      const around = (/** @type {string} */ middle) => source.slice(0, node.start) + middle + source.slice(node.end);
      return { operator, name: use > 1 ? `${name} (${use})` : name, source: around(code), logging: around(logged) + LOGGER };
    })));
}
