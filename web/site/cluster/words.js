// Plain words and short labels for requests, messages and merges.

const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** True for an object with one number per node, such as the state of a G-Counter. */
export function isCounts(value, nodes) {
  const entries = isObject(value) ? Object.entries(value) : [];
  return entries.length > 0 && entries.every(([name, count]) => nodes.includes(name) && typeof count === "number");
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

/** True if a reply says more than that its request is done. */
export const hasContent = ({ type }) => ["read_ok", "send_ok", "txn_ok", "error"].includes(type);

/** A request or a reply to one, as words. */
export function requestWords({ type, ...body }) {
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

/** The label of a travelling message, a few characters long. */
export function label({ body, kind }, nodes) {
  const { type, ...rest } = body;
  if (kind === "service") return serviceLabel(type, rest);
  const parts = Object.values(rest).filter((part) => typeof part !== "boolean").map((part) => {
    if (isCounts(part, nodes)) return Object.values(part).map(number).join(" ");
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
    default: return "done";
  }
}

/**
 * A request to a store, or its answer, as a sentence.
 * @param {string} from
 * @param {string} to
 * @param {Record<string, any>} body
 */
function serviceWords(from, to, body) {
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

/**
 * Tells what a message changed at its receiver. `states` are the states that the receiver may have had after it. Returns
 * null if there is nothing to tell. Only a program that `usesMax` is said to do so: overwriting can have the same result.
 */
export function explain(message, before, states, nodes, usesMax) {
  const { from, to, kind, body } = message;
  if (kind === "service") return { words: [serviceWords(from, to, body)] };
  const after = states.find((state) => isMaximum(body, before, state, nodes)) ?? states[0];
  if (!isObject(before) || !isObject(after)) return null;
  const isPlain = Object.values(body).every((part) => !isObject(part) || isCounts(part, nodes));
  const isPair = Object.values(body).filter((part) => isCounts(part, nodes)).length > 1;
  const merges = Object.entries(isPlain ? body : {}).flatMap(([key, part]) => {
    if (isCounts(part, nodes) && isObject(after[key])) {
      return Object.keys(part).map((name) => ({ key, name, label: isPair ? `${key} ${name}` : name, ...merge(before[key]?.[name] ?? 0, part[name], after[key][name], usesMax) }));
    }
    return typeof part === "number" && typeof after[key] === "number" ? [{ key, name: key, label: key, ...merge(before[key], part, after[key], usesMax) }] : [];
  });
  const changes = Object.keys(after).filter((key) => isPlain && typeof after[key] === "number" && after[key] !== before[key])
    .map((key) => ({ label: key, text: `${number(before[key])} → ${number(after[key])}` }));
  const told = merges.length > 0 ? merges.filter(({ isZero }) => !isZero) : changes;
  const words = [merges.length > 0 && told.length === 0 ? `${to} hears nothing new from ${from}.` : `${to} hears from ${from}. `, ...told];
  return merges.length > 0 || JSON.stringify(before) !== JSON.stringify(after) ? { words, merges } : null;
}

/** True if a state has the maximum of each number in a message and in the state before. */
function isMaximum(body, before, after, nodes) {
  const holds = (mine, theirs, result) => result === Math.max(mine ?? 0, theirs);
  const parts = Object.entries(body).filter(([, part]) => typeof part === "number" || isCounts(part, nodes));
  return parts.length > 0 && parts.every(([key, part]) => {
    if (typeof part === "number") return holds(before?.[key], part, after?.[key]);
    return Object.keys(part).every((name) => holds(before?.[key]?.[name], part[name], after?.[key]?.[name]));
  });
}

function merge(mine, theirs, result, usesMax) {
  const isMaximum = usesMax && result === Math.max(mine, theirs);
  const text = isMaximum ? `max(${number(mine)}, ${number(theirs)}) = ${number(result)}` : `${number(mine)} and ${number(theirs)} give ${number(result)}`;
  return { text, changed: mine !== result, isZero: mine === 0 && theirs === 0 && result === 0 };
}
