// Which changes of a state the server has not confirmed.
//
// Each page load numbers its changes. A *marker* says that the first N of them are not all confirmed. It is
// stored as the record `unsaved-PAGE-N`, together with the delta of the change.

/** @typedef {[page: string, changes: number]} Marker */

export const MARKER_PREFIX = "unsaved-";

/** Precedes the page in a marker of defaults. They are numbered apart, because a user who may only read need not save them. */
export const DEFAULTS = "defaults";

/** @param {Marker} marker */
export const idOf = ([page, changes]) => `${MARKER_PREFIX}${page}-${changes}`;

/**
 * @param {string} id
 * @returns {Marker}
 */
export function markerOf(id) {
  const [, page, changes] = id.split("-");
  return [page, Number(changes)];
}

/**
 * The latest marker of each page.
 *
 * @extends {Map<string, number>}
 */
export class Markers extends Map {
  /** @param {Marker} marker */
  add([page, changes]) {
    this.set(page, Math.max(changes, this.get(page) ?? 0));
  }

  /**
   * Returns true if these markers include all changes of the others.
   *
   * @param {Markers} others
   */
  covers(others) {
    return [...others].every(([page, changes]) => changes <= (this.get(page) ?? 0));
  }

  /** @param {Marker[]} saved */
  confirm(saved) {
    for (const [page, changes] of saved) {
      if ((this.get(page) ?? 0) <= changes) this.delete(page);
    }
  }
}
