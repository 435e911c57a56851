// The default content of a text.
//
// A replica whose ID is a hash of the content writes it. All devices therefore make the same delta, which counts once, and
// different contents never share an ID.

export class Template {
  /**
   * @param {any} Glue the class `Text` of the glue
   * @param {string} content
   */
  constructor(Glue, content) {
    this.Glue = Glue;
    this.content = content;
  }

  /**
   * Returns the delta that inserts the template. It is empty for a text that has ever had content.
   *
   * @param {Uint8Array} version that of the text
   */
  insertion(version) {
    return this.withWriter((writer) => (isBlank(writer, version) ? writer.insert(0, this.content) : writer.encode()));
  }

  /**
   * Returns the delta that deletes the template, if a text has it and an earlier replica has other content instead.
   *
   * @param {Uint8Array} own the version of the text
   * @param {Uint8Array} first the version of the earlier replica
   */
  withdrawal(own, first) {
    return this.withWriter((writer) => {
      const nothing = writer.encode();
      if (isBlank(writer, first)) return nothing;

      writer.insert(0, this.content);
      const lacks = (/** @type {Uint8Array} */ version) =>
        this.withWriter((reader) => (reader.join(writer.since(version)), reader.length > 0));
      return lacks(first) && !lacks(own) ? writer.delete(0, writer.length) : nothing;
    });
  }

  /**
   * @template T
   * @param {(writer: any) => T} use gets an empty replica with the template's ID
   */
  withWriter(use) {
    const writer = new this.Glue("template", hash(this.content));
    try {
      return use(writer);
    } finally {
      writer.free();
    }
  }
}

/**
 * Returns true if a version is that of an empty replica.
 *
 * @param {any} empty
 * @param {Uint8Array} version
 */
function isBlank(empty, version) {
  return empty.version().join() === version.join();
}

/**
 * Returns the upper 53 bits of the 64-bit FNV-1a hash of a string's UTF-8. Stored texts depend on this function.
 *
 * @param {string} content
 */
function hash(content) {
  const prime = BigInt("0x100000001b3");
  let state = BigInt("0xcbf29ce484222325");
  for (const byte of new TextEncoder().encode(content)) state = BigInt.asUintN(64, (state ^ BigInt(byte)) * prime);
  return Number(state >> BigInt(11));
}
