/** A text as a field or an editor shows it: `\r\n` and `\r` as `\n`, or without line breaks if it has only one line. */
export class Layout {
  /**
   * @param {string} text
   * @param {boolean} isMultiline
   */
  constructor(text, isMultiline) {
    const hidden = isMultiline ? /\r(?=\n)/g : /[\r\n]/g;
    // Each keystroke builds a layout. Searching for one character is much faster than matching the patterns.
    const isUnchanged = isMultiline && !text.includes("\r");

    /** The places of the characters that the field leaves out, ascending. */
    this.hidden = isUnchanged ? [] : Array.from(text.matchAll(hidden), (match) => match.index);
    this.shown = isUnchanged ? text : text.replace(hidden, "").replace(/\r/g, "\n");
  }

  /** @param {number} place a place in the text */
  toField(place) {
    return place - this.hidden.filter((hidden) => hidden < place).length;
  }

  /** @param {number} place a place in the field */
  toText(place) {
    return this.hidden.reduce((place, hidden) => (hidden < place ? place + 1 : place), place);
  }
}
