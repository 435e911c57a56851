// @ts-check
// Prepares a learner's source for deterministic execution. The result means the same as the source.
//
// - `async` functions become generators under the runtime's scheduler, and `await x` becomes `yield x`. The order of
//   execution is then a function of the events alone.
// - Each loop counts its rounds, so that an endless loop stops with its line. New arrays count their elements.
// - Calls of `merge` pass through the runtime, which tests the merge laws on their arguments.
// - Omitted semicolons are written out, because the inserted code often starts with a parenthesis.
//
// No edit adds or removes a line, so line numbers in errors are those of the source.

import { getLineInfo, parse } from "acorn";

/** @typedef {any} Node A node of the syntax tree, in the ESTree format. */

/**
 * The function that encloses a node.
 * @typedef {object} Scope
 * @property {boolean} isAsyncGenerator
 * @property {Set<string>} used The keywords that the function has used so far: `this`, `super`, and so on.
 *   An arrow function shares them with the function around it.
 * @property {boolean} isInAsyncArrow True if `arguments` and `new.target` come from beyond an async arrow.
 */

/** A syntax error or an unsupported construct, with its line. */
export class SourceError extends Error {
  /**
   * @param {string} message
   * @param {number | null} line
   */
  constructor(message, line) {
    super(message);
    this.line = line;
  }
}

/**
 * Returns the source in its deterministic form.
 * @param {string} source
 * @returns {{ code: string, runtime: string, assigned: string[] }} `runtime` is the name under which the code
 *   expects the helpers of `runtime.js`. `assigned` lists the variables that it assigns, declared or not.
 * @throws {SourceError}
 */
export function rewrite(source) {
  const { tree, text } = parsed(source);
  const printer = new Printer(text);
  const code = printer.print(tree, { isAsyncGenerator: false, used: new Set(), isInAsyncArrow: false });
  return { code, runtime: printer.runtime, assigned: [...printer.assigned] };
}

/** Makes the parser report the errors of strict mode, in which the code runs. */
const STRICT = '"use strict";';

/**
 * Returns the syntax tree and its text, in which spaces replace the comments.
 * @param {string} source
 */
function parsed(source) {
  const whole = STRICT + source.replace(/^#!/, "//");
  let text = "";
  /** @type {(isBlock: boolean, comment: string, start: number, end: number) => void} */
  const onComment = (_isBlock, _comment, start, end) => {
    text += whole.slice(text.length, start) + whole.slice(start, end).replace(/./g, " ");
  };
  const options = { locations: true, preserveParens: true, allowImportExportEverywhere: true, onComment };
  try {
    const tree = parse(whole, { ecmaVersion: 2025, ...options });
    return { tree, text: text + whole.slice(text.length) };
  } catch (error) {
    if (!(error instanceof SyntaxError && "pos" in error)) throw error;
    const at = Number(error.pos);
    throw new SourceError(syntaxError(error.message, whole, at), getLineInfo(whole, at).line);
  }
}

/**
 * Words the parser's message for a learner.
 * @param {string} message
 * @param {string} text
 * @param {number} at
 */
function syntaxError(message, text, at) {
  const next = text.slice(at).match(/^\s*(\w+|\S)/)?.[1];
  if (!next) return "Syntax error: the source ends too early. Is a bracket missing?";
  if (next === "await" || /\bawait\s*$/.test(text.slice(0, at))) {
    return "`await` is only possible in an `async` function.";
  }
  if (message.startsWith("Unexpected token")) return `Syntax error: unexpected \`${next}\`.`;
  return `Syntax error: ${message.replace(/\.? \(\d+:\d+\)$/, "")}.`;
}

/** Statements that end with a semicolon. */
const TERMINATED = /^((Expression|Return|Throw|Break|Continue|DoWhile|Debugger)Statement|PropertyDefinition)$/;

/** Prints a syntax tree as its own text, except for the constructs that need rewriting. */
class Printer {
  /** @type {Set<string>} */
  assigned = new Set();
  /** A name that the source does not contain. It is also the prefix of all generated variables. */
  runtime = "$runtime";

  /** @param {string} text */
  constructor(text) {
    this.text = text;
    while (text.includes(this.runtime)) this.runtime += "_";
  }

  /**
   * @param {Node} node
   * @param {Scope} scope
   * @param {Node} [parent]
   * @returns {string}
   */
  print(node, scope, parent) {
    const code = this.#rewritten(node, scope, parent) ?? this.#copy(node, scope);
    const isStatement = node.type === "VariableDeclaration"
      ? parent.init !== node && parent.left !== node
      : TERMINATED.test(node.type);
    return isStatement && !code.endsWith(";") ? `${code};` : code;
  }

  /**
   * Returns the new text of a node, or undefined if only its children change.
   * @param {Node} node
   * @param {Scope} scope
   * @param {Node} parent
   */
  #rewritten(node, scope, parent) {
    if (/^(Import|Export)/.test(node.type)) {
      refuse(node, "A node cannot import or export anything. Everything that it needs is in `cx`.");
    }
    switch (node.type) {
      case "FunctionDeclaration":
      case "FunctionExpression":
      case "ArrowFunctionExpression":
        return this.#function(node, scope);
      case "MethodDefinition":
      case "Property":
        return this.#property(node, scope);
      case "AwaitExpression":
        return this.#wait(node, this.#copy(node, scope, node.start + "await".length));
      case "YieldExpression":
        return scope.isAsyncGenerator ? this.#asyncYield(node, scope) : undefined;
      case "ForStatement":
      case "ForInStatement":
      case "ForOfStatement":
      case "WhileStatement":
      case "DoWhileStatement":
        return node.await ? this.#forAwait(node, node, scope) : this.#loop(node, scope);
      case "LabeledStatement":
        return unlabeled(node).await ? this.#forAwait(node, unlabeled(node), scope) : undefined;
      case "ArrayExpression":
        return node.elements.some(isSpread) ? `(${this.runtime}.sized(${this.#copy(node, scope)}))` : undefined;
      case "AssignmentExpression":
        if (node.operator === "=") this.#noteAssigned(node.left);
        return undefined;
      case "ThisExpression":
        return void scope.used.add("this");
      case "Super":
        if (scope.isInAsyncArrow && parent.callee === node) refuse(node, "Call `super()` outside of `async`.");
        return void scope.used.add("this").add("super");
      case "MetaProperty":
        return this.#captured("new.target", scope);
      case "Identifier":
        return this.#identifier(node, scope, parent);
    }
  }

  /**
   * Returns a node's text from `start` to `end`, with the children in that range rewritten.
   * @param {Node} node
   * @param {Scope} scope
   */
  #copy(node, scope, start = node.start, end = node.end) {
    let code = "";
    for (const child of children(node)) {
      if (child.start < start || child.end > end) continue;
      code += this.text.slice(start, child.start) + this.print(child, scope, node);
      start = child.end;
    }
    return code + this.text.slice(start, end);
  }

  /**
   * @param {Node} node
   * @param {Scope} outer
   */
  #function(node, outer) {
    if (node.type === "ArrowFunctionExpression") {
      return node.async ? this.#asyncArrow(node, outer) : this.#copy(node, outer);
    }
    const scope = { isAsyncGenerator: node.async && node.generator, used: new Set(), isInAsyncArrow: false };
    if (!node.async) return this.#copy(node, scope);
    // A method's node starts at its parameters, so its head is empty.
    const open = this.text.indexOf("(", node.start);
    const head = this.text.slice(node.start, open).replace("async", "").replace("*", " ");
    const call = this.#run(node, this.#copy(node, scope, open), scope, "arguments");
    return `${head}(${this.#placeholders(node)}){return ${call};}`;
  }

  /**
   * @param {Node} node
   * @param {Scope} outer
   */
  #asyncArrow(node, outer) {
    const scope = { isAsyncGenerator: false, used: new Set(), isInAsyncArrow: true };
    const arrow = this.text.lastIndexOf("=>", node.body.start - "=>".length);
    const list = this.#copy(node, scope, node.start + "async".length, arrow);
    const body = this.#copy(node, scope, arrow + "=>".length);
    const parameters = list.trimStart().startsWith("(") ? list : `(${list})`;
    const block = node.expression ? `{return (${body});}` : body;
    const passed = [...this.#placeholders(node), `...${this.runtime}rest`];
    const call = this.#run(node, parameters + block, scope, `[${passed}]`);
    for (const keyword of scope.used) outer.used.add(keyword);
    const lexical = outer.isInAsyncArrow ? [] : ["arguments", "new.target"].filter((word) => scope.used.has(word));
    const captures = lexical.map((keyword) => `const ${this.#captured(keyword, scope)} = ${keyword};`);
    return `(${passed}) => {${captures.join("")}return ${call};}`;
  }

  /**
   * Returns the call that runs an async function as a generator.
   *
   * The generator is a method, because only methods may contain `super`. The prototype of its object forwards
   * to the `super` of the original function.
   * @param {Node} node
   * @param {string} code The function's parameters and body.
   * @param {Scope} scope
   * @param {string} passed The expression for its arguments.
   */
  #run(node, code, { used }, passed) {
    const forward = "(key) => super[key], (key, value) => { super[key] = value; }";
    const generator = used.has("super")
      ? `{ __proto__: ${this.runtime}.forwarding(${forward}), *body${code} }.body`
      : `function*${code}`;
    const run = node.generator ? "asyncGenerator" : "asyncCall";
    return `${this.runtime}.${run}(${generator}, ${used.has("this") ? "this" : "void 0"}, ${passed})`;
  }

  /**
   * Returns parameters that give a function's replacement the same `length`.
   * @param {Node} node
   */
  #placeholders({ params }) {
    const optional = params.findIndex((/** @type {Node} */ { type }) => /^(Assignment|Rest)/.test(type));
    return Array.from({ length: optional < 0 ? params.length : optional }, (_, at) => `${this.runtime}${at}`);
  }

  /**
   * Removes `async` and `*` from the head of a method.
   * @param {Node} node
   * @param {Scope} scope
   */
  #property(node, scope) {
    if (node.shorthand) {
      const value = this.print(node.value, scope, node);
      return node.key.name === "arguments" ? `arguments: ${value}` : value;
    }
    if (!node.value.async || !(node.method || node.type === "MethodDefinition")) return undefined;
    const head = this.text.slice(node.start, node.key.start).replace("async", "").replace("*", " ");
    return head + this.#copy(node, scope, node.key.start);
  }

  /**
   * @param {Node} node
   * @param {Scope} scope
   * @param {Node} parent
   */
  #identifier(node, scope, parent) {
    const isName = !parent.computed && !parent.shorthand && (parent.property === node || parent.key === node);
    if (node.name === "arguments" && !isName) return this.#captured("arguments", scope);
  }

  /**
   * Returns the variable that stands for `arguments` or `new.target` in an async arrow. Its generator would
   * otherwise have its own.
   * @param {string} keyword
   * @param {Scope} scope
   */
  #captured(keyword, scope) {
    scope.used.add(keyword);
    return scope.isInAsyncArrow ? this.runtime + keyword.replace(".", "") : keyword;
  }

  /**
   * Returns the equivalent of `await operand`.
   * @param {Node} node
   * @param {string} operand
   */
  #wait(node, operand) {
    return `(yield ${this.runtime}.awaited(${node.loc.start.line}, ${operand}))`;
  }

  /**
   * Marks the values that an async generator yields, so that they differ from the ones that it awaits.
   * @param {Node} node
   * @param {Scope} scope
   */
  #asyncYield(node, scope) {
    const operand = this.#copy(node, scope, node.start + "yield".length);
    if (node.delegate) return `yield ${this.runtime}.cursor(${operand.replace("*", "")})`;
    return `yield ${this.runtime}.yielded(${this.#wait(node, operand || "void 0")})`;
  }

  /**
   * @param {Node} node
   * @param {Scope} scope
   */
  #loop(node, scope) {
    const { start, end } = node.body;
    if (node.left) this.#noteAssigned(node.left);
    return this.#copy(node, scope, node.start, start) + this.#round(node, scope) + this.#copy(node, scope, end);
  }

  /**
   * Returns the body of a loop, which first counts the round.
   * @param {Node} loop
   * @param {Scope} scope
   */
  #round(loop, scope) {
    return `{${this.runtime}.round(${loop.loc.start.line});${this.print(loop.body, scope, loop)}}`;
  }

  /**
   * Turns `for await` into a `while` loop that closes the iterator when it is left early.
   * @param {Node} node The loop with its labels.
   * @param {Node} loop
   * @param {Scope} scope
   */
  #forAwait(node, loop, scope) {
    const cursor = `${this.runtime}cursor${loop.start}`;
    const [target, items] = [loop.left, loop.right].map((child) => this.print(child, scope, loop));
    const assignment = `${target} = ${cursor}.value`;
    this.#noteAssigned(loop.left);
    const head = `{const ${cursor} = ${this.runtime}.cursor(${items});` +
      `try {${this.text.slice(node.start, loop.start)}while (yield* ${cursor}.advance()) {` +
      (loop.left.type === "VariableDeclaration" ? `${assignment};` : `(${assignment});`);
    const lostLines = loop.body.loc.start.line - node.loc.start.line - (getLineInfo(head, head.length).line - 1);
    return `${head}${"\n".repeat(lostLines)}${this.#round(loop, scope)}}} finally {yield* ${cursor}.close();}}`;
  }

  /** @param {Node} target The left side of an assignment. */
  #noteAssigned(target) {
    if (target.type === "Identifier") this.assigned.add(target.name);
    else if (target.type === "Property") this.#noteAssigned(target.value);
    else if (target.type === "AssignmentPattern") this.#noteAssigned(target.left);
    else if (/Pattern$|^Rest/.test(target.type)) children(target).forEach((child) => this.#noteAssigned(child));
  }
}

/**
 * Returns the children of a node in the order of the source.
 * @param {Node} node
 * @returns {Node[]}
 */
function children(node) {
  const found = Object.values(node).flat().filter((value) => typeof value?.type === "string");
  return found.sort((one, other) => one.start - other.start || one.end - other.end);
}

/** @type {(node: Node) => Node} */
const unlabeled = (node) => (node.type === "LabeledStatement" ? unlabeled(node.body) : node);

/** @type {(node: Node) => boolean} */
const isSpread = (node) => node?.type === "SpreadElement";

/** @type {(node: Node, message: string) => never} */
function refuse(node, message) {
  throw new SourceError(message, node.loc.start.line);
}
