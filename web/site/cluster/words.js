// Plain words and short labels for requests, messages and values.

export const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** True for an object with one number per node, such as the state of a G-Counter. */
export function isCounts(value, nodes) {
  const entries = isObject(value) ? Object.entries(value) : [];
  return entries.length > 0 && entries.every(([name, count]) => nodes.includes(name) && typeof count === "number");
}

/** True for the name of one change, such as `n0-1`, or `1-n0` in an RGA. */
export const isTag = (/** @type {string} */ name) => /^(n\d+[-:.#]\d+|\d+[-:.#]n\d+)$/.test(name);

/**
 * True if two plain values are equal, whatever the order of their keys.
 * @type {(a: any, b: any) => boolean}
 */
export const same = (a, b) => {
  if (a === b || typeof a !== "object" || typeof b !== "object" || a === null || b === null) return a === b;
  return Object.keys(a).length === Object.keys(b).length && Object.keys(a).every((key) => same(a[key], b[key]));
};

/** Returns a style with the colour of the first node that a text names. */
export function dyeOf(/** @type {string} */ text) {
  const [, index] = text.match(/\bn(\d+)/) ?? [];
  return `--dye: var(${index ? `--dye-${Number(index) % 6}` : "--soft"})`;
}

/** The value of an entry in a few characters: a letter of an RGA, a line of a cart, or anything else. */
export function valueWords(/** @type {any} */ value) {
  if (typeof value?.text === "string" && "after" in value) return value.text.replaceAll(" ", "␣");
  if (value?.product !== undefined) return `${value.isSet ? "=" : ""}${value.quantity} ${value.product}`;
  return clipped(short(value), 48) || "“”";
}

/** @type {(text: string, length: number) => string} */
const clipped = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);

/**
 * The content of a message.
 * @param {{ kind: string, body: Record<string, any> }} message
 */
export function contentWords({ kind, body: { type, msg_id: _id, in_reply_to: _answered, ...fields } }) {
  if (kind === "service") return `${"key" in fields ? `${short(fields.key)}: ` : ""}${serviceLabel(type, fields)}`;

  const entry = ([name, value]) => `${name}:\u00a0${valueWords(value)}${value?.deleted ? " (deleted)" : ""}`;
  const field = ([name, value]) => `${name} ${isObject(value) ? `{${Object.entries(value).map(entry).join(", ")}}` : valueWords(value)}`;
  return clipped(Object.entries(fields).map(field).join(", "), 200) || type;
}

/** A value as short text. */
export function short(value) {
  if (typeof value === "string") return value;
  if (Array.isArray(value)) return value.length ? value.map(short).join(", ") : "nothing";
  if (isObject(value)) return Object.entries(value).map(([name, part]) => `${name} ${short(part)}`).join(", ") || "nothing";
  return number(value);
}

/** A value within a sentence. A string is in quotes, so that its words do not read as a part of the sentence. */
const quoted = (value) => (typeof value === "string" ? `“${value}”` : short(value));

/** A number that fits beside a cord. */
export function number(value) {
  if (typeof value !== "number") return String(value);
  if (Math.abs(value) >= 1e5) return value.toExponential(0).replace("+", "");
  return String(Number.isInteger(value) ? value : Number(value.toFixed(3)));
}

/** The smallest and the largest of some numbers, or one number if they are equal. */
export const rangeWords = (/** @type {number[]} */ range) => [...new Set(range)].map(number).join(" to ");

/** True if a reply says more than that its request is done. */
export const hasContent = (/** @type {Record<string, any>} */ { type }) => ["read_ok", "send_ok", "txn_ok", "error"].includes(type);

/** A request or a reply to one, as words. */
export function requestWords(/** @type {Record<string, any>} */ { type, ...body }) {
  const value = body.value ?? body.values ?? body.text ?? body.lines;
  switch (type) {
    case "add": return "delta" in body ? (body.delta < 0 ? `subtract ${-body.delta}` : `add ${body.delta}`) : `add ${body.element}`;
    case "remove": return `remove ${body.element}`;
    case "add_item": return `add ${body.quantity} ${body.product}`;
    case "remove_item": return `remove ${body.product}`;
    case "insert": return `insert “${body.text}” at ${body.position}`;
    case "write": return `write ${short(body.value)}`;
    case "send": return `append ${body.msg}`;
    case "send_ok": return `offset ${body.offset}`;
    case "txn": return body.txn.map(([kind, key, written]) => (kind === "r" ? `read ${key}` : `set ${key} ${written}`)).join(", ");
    case "txn_ok": return body.txn.filter(([kind]) => kind === "r").map(([, key, read]) => `${key} is ${read}`).join(", ");
    case "read_ok": return value === "" ? "nothing" : short(value);
    case "error": return `error: ${body.text ?? body.code}`;
    default: return type.replace(/_ok$/, " done").replace(/_/g, " ");
  }
}

/**
 * A request, with its answer if there is one at a time.
 * @param {import("./verdict.js").Request} served
 * @param {number} time
 */
export function progressWords({ request, answer }, time) {
  const words = requestWords(request);
  if (!answer || answer.at > time) return `${words} …`;
  return hasContent(answer.body) ? `${words}: ${requestWords(answer.body)}` : `${words} ✓`;
}

/** The name of a request in a figure with a store. Waiting messages have numbers, so requests have letters. */
export const letterOf = (/** @type {number} */ position) => String.fromCharCode(65 + (position % 26)) + (position < 26 ? "" : Math.floor(position / 26) + 1);

/** The label of a travelling message, a few characters long. */
export function label({ body, kind }, nodes) {
  const { type, ...rest } = body;
  if (kind === "service") return serviceLabel(type, rest);
  const parts = Object.values(rest).filter((part) => typeof part !== "boolean" && part !== rest.seen).map((part) => {
    if (isCounts(part, nodes)) return Object.values(part).map(number).join(" ");
    if (isObject(part) && Object.keys(part).every(isTag)) return Object.values(part).map(valueWords).join(" ");
    return isObject(part) || Array.isArray(part) ? "" : number(part);
  });
  return parts.filter(Boolean).slice(0, 2).join(" | ").slice(0, 16);
}

function serviceLabel(type, body) {
  switch (type) {
    case "read": return "read";
    case "read_ok": return short(body.value).slice(0, 14);
    case "write": return `write ${quoted(body.value)}`.slice(0, 16);
    case "cas": return `${short(body.from)} → ${short(body.to)}`.slice(0, 18);
    case "error": return /not exist/.test(body.text) ? "no value yet" : "refused";
    default: return body.text?.slice(0, 16) ?? "done";
  }
}

/**
 * A request to a store, or its answer, as a sentence.
 * @param {string} from
 * @param {string} to
 * @param {Record<string, any>} body
 */
export function serviceWords(from, to, body) {
  const key = `the key ${quoted(body.key)}`;
  switch (body.type) {
    case "read": return `${from} asks ${to} for the value of ${key}.`;
    case "write": return `${from} sets ${key} to ${quoted(body.value)} in ${to}.`;
    case "cas": return `${from} tries to change ${key} from ${short(body.from)} to ${short(body.to)}.`;
    case "read_ok": return `${from} tells ${to} that the value is ${quoted(body.value)}.`;
    case "write_ok": return `${from} tells ${to} that the write is done.`;
    case "cas_ok": return `${from} accepts ${to}'s change.`;
    case "error": return /not exist/.test(body.text) ? `${from} tells ${to} that the key has no value yet.` : `${from} refuses ${to}'s request.`;
    default: return `${from} sends ${to}: ${body.type}.`;
  }
}
