// Plain data: what messages, replies and stored values are made of.

import { Task } from "./task.js";

const NAN_ADVICE = "Arithmetic on a missing value gives NaN. `cx.state` starts empty, so set each of its fields on the event `start`, " +
  "and check the spelling of names";

/**
 * Copies plain data, as JSON would.
 * @param {any} value
 * @param {string} name describes the value in errors
 * @throws {TypeError} if a part has no counterpart in JSON
 */
export function copy(value, name) {
  switch (typeof value) {
    case "string":
    case "boolean":
      return value;
    case "number":
      if (Number.isFinite(value)) return value;
      break;
    case "object":
      if (value === null) return null;
      if (Array.isArray(value)) return value.map((item, index) => copy(item, `${name}[${index}]`));
      if (typeof value.toJSON === "function") return copy(value.toJSON(), name);
      if (isPlainObject(value) || isRecord(value)) return copyObject(value, name);
      break;
  }
  throw new TypeError(`${name} must be plain data, but it is ${kind(value)}.`);
}

function copyObject(value, name) {
  const result = {};
  for (const key of Object.keys(value)) {
    const item = value[key];
    if (typeof item === "string" || Number.isFinite(item)) result[key] = item;
    else if (item !== undefined) result[key] = copy(item, `${name}.${key}`);
  }
  return result;
}

const isPlainObject = (value) => {
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
};

/** True for an instance of a program's class that has public fields. */
const isRecord = (value) =>
  Object.prototype.toString.call(value) === "[object Object]" && Object.keys(value).length > 0 &&
  !(value instanceof Task) && !value.constructor?.title;

function kind(value) {
  // The page is minified, so classes have other names there.
  if (value?.constructor?.title) return value.constructor.title;
  if (typeof value === "function") return "a function";
  if (Number.isNaN(value)) return `NaN. ${NAN_ADVICE}`;
  if (value === undefined || typeof value === "number") return String(value);
  const name = value instanceof Task ? "Promise" : (value?.constructor?.name ?? typeof value);
  const hint = { Promise: " (is an `await` missing?)", Set: " (use `[...set]`)", Map: " (use `Object.fromEntries(map)`)" }[name] ?? "";
  return `a ${name}${hint}`;
}

/** A node's memory as plain data for display: sets as lists, maps as objects, anything else as text. */
export function snapshot(value, depth = 0) {
  if (value === null || typeof value === "boolean" || typeof value === "string") return value;
  if (typeof value === "number") return Number.isFinite(value) ? value : String(value);
  if (value instanceof Task) return "Promise";
  if (typeof value !== "object" || depth > 8) return String(value);
  if (Array.isArray(value) || value instanceof Set) return [...value].map((item) => snapshot(item, depth + 1));
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  return Object.fromEntries(entries.map(([key, item]) => [String(key), snapshot(item, depth + 1)]));
}

/** The arguments of `console.log` as one line. */
export function line(items) {
  const text = (item) => (typeof item === "string" ? item : item instanceof Error ? String(item) : JSON.stringify(snapshot(item)));
  return items.map(text).join(" ").slice(0, 1000);
}
