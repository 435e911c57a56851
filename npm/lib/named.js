// The encoding of named parts: `wire::Named` of the Rust crate, which describes the format.

const HEAD = [1, 19];

/** The separator between the name of a part and the number of a further copy of it. */
const COPY = "\0copy ";

/**
 * @param {string} part
 * @param {number} index
 * @returns {string} the name of the entry for a copy of a part
 */
export function entryName(part, index) {
  return index === 0 ? part : `${part}${COPY}${index}`;
}

/**
 * @param {string} entry
 * @returns {string} the name of the part that an entry is a copy of
 */
export function partName(entry) {
  return entry.split(COPY, 1)[0];
}

/**
 * @param {string[]} names
 * @param {(name: string) => Uint8Array} bytesOf the encoding of each part
 * @returns {Uint8Array}
 */
export function encodeNamed(names, bytesOf) {
  const encoder = new TextEncoder();
  const fields = names.map((name) => [encoder.encode(name), bytesOf(name)]).sort((one, other) => compare(one[0], other[0]));
  const chunks = [HEAD, leb128(names.length), ...fields.flat().flatMap((field) => [leb128(field.length), field])];
  const bytes = new Uint8Array(chunks.reduce((length, chunk) => length + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

/**
 * Returns views of the parts, by name.
 *
 * @param {Uint8Array} bytes
 * @returns {Map<string, Uint8Array>}
 */
export function decodeNamed(bytes) {
  if (bytes.length >= HEAD.length && HEAD.some((byte, index) => bytes[index] !== byte)) {
    throw new Error(`expected named parts (version ${HEAD[0]}, kind ${HEAD[1]}), found version ${bytes[0]}, kind ${bytes[1]}`);
  }
  let at = HEAD.length;
  const malformed = () => new Error(`truncated, or not a state of named parts, at byte ${Math.min(at, bytes.length)}`);
  const number = () => {
    for (let value = 0, weight = 1; at < bytes.length && weight < 2 ** 32; weight *= 128) {
      value += (bytes[at] & 127) * weight;
      if (bytes[at++] < 128) return value;
    }
    throw malformed();
  };
  const field = () => {
    const length = number();
    if (length > bytes.length - at) throw malformed();
    return bytes.subarray(at, (at += length));
  };
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  const parts = new Map();
  for (let count = number(), last; count > 0; count--) {
    const name = field();
    if (last && compare(last, name) >= 0) throw malformed();
    parts.set(decoder.decode(Uint8Array.from(name)), field());
    last = name;
  }
  if (at < bytes.length) throw new Error(`${bytes.length - at} bytes follow the state`);
  return parts;
}

/** @param {number} number */
function leb128(number) {
  const bytes = [];
  for (; number >= 128; number >>>= 7) bytes.push((number & 127) | 128);
  return [...bytes, number];
}

/**
 * @param {Uint8Array} one
 * @param {Uint8Array} other
 */
export function compare(one, other) {
  const at = one.findIndex((byte, index) => byte !== other[index]);
  return at < 0 ? one.length - other.length : one[at] - (other[at] ?? -1);
}
