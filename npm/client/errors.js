// Errors, and the checks of arguments.

/** An error of the server or of the client. */
export class QuipuError extends Error {
  /**
   * @param {string} code
   * @param {string} message
   * @param {{ key?: string, command?: string[], status?: number }} [details]
   */
  constructor(code, message, { key, command, status } = {}) {
    super(key === undefined ? message : `${key}: ${message}`);
    this.name = "QuipuError";
    this.code = code;
    this.key = key;
    this.command = command;
    this.status = status;
  }
}

/**
 * Converts an error reply of the server, whose first word is its code.
 *
 * @param {string} reply
 * @param {string} key
 * @param {string[]} [command]
 */
export function fromReply(reply, key, command) {
  return new QuipuError(reply.split(" ")[0], reply, { key, command });
}

/**
 * Returns true if the server has refused a request, so that repeating it will not help.
 *
 * @param {unknown} error
 * @returns {error is QuipuError & { status: number }}
 */
export function isRefusal(error) {
  // A read replica refuses what the next site accepts.
  if (!(error instanceof QuipuError) || error.code === "READONLY") return false;
  return [400, 403, 404, 409, 410, 413, 414].includes(error.status ?? 0);
}

/**
 * Returns the argument `name` if it is a string. Lone surrogates are refused, because UTF-8 cannot encode
 * them.
 *
 * @param {string} name
 * @param {unknown} value
 */
export function string(name, value) {
  if (typeof value !== "string") throw new TypeError(`${name} must be a string, not ${typeof value}`);
  if (/\p{Cs}/u.test(value)) throw new TypeError(`${name} contains half of a surrogate pair`);
  return value;
}

/**
 * Returns the argument `name` if it is an integer that a number represents exactly.
 *
 * @param {string} name
 * @param {number} value
 */
export function integer(name, value) {
  if (Number.isSafeInteger(value)) return value;
  throw new TypeError(`${name} must be an integer, not ${typeof value === "number" ? value : typeof value}`);
}
