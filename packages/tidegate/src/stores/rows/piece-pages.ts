// A key may have a very long log or list of permits, and to encode it at once would hold up requests. So such a list is
// saved in pieces, each on a page of its own, and the key's row only refers to them. A log of 2,500 entries becomes
// three pages with a piece each, followed by the page with its key.

import { encodePage } from "./row-format.ts";
import type { EntryList, PieceRange } from "./saved-row.ts";

/** The size of a piece. A list with no more entries stays in its key's row. */
export const PIECE_ENTRIES = 1_000;

/** Pieces are created and encoded only when their page is due, so both lists hold functions. */
export class PiecePages {
  /** The pieces to which the rows of the unfinished page refer. */
  #pieces: (() => EntryList)[] = [];
  /** Pages that are finished, but that the caller has not taken yet. */
  readonly #unsent: (() => string)[] = [];

  /** The number of pieces that must precede the unfinished page. */
  get pagesBefore(): number {
    return this.#pieces.length;
  }

  /** @param slice is called later, when the store may have changed. So it must read from a copy of the list. */
  add(entries: number, slice: (from: number, to: number) => EntryList): PieceRange {
    const firstPiece = this.#pieces.length;
    for (let from = 0; from < entries; from += PIECE_ENTRIES) {
      const to = Math.min(from + PIECE_ENTRIES, entries);
      this.#pieces.push(() => slice(from, to));
    }
    return { kind: "pieces", from: firstPiece, to: this.#pieces.length };
  }

  /**
   * Returns a page for each piece, and then the page that refers to them. If the caller stops in between, the next call
   * returns the rest first, because an older row must never be saved after a newer one.
   */
  *followedBy(page: string): Generator<string, void> {
    for (const [piecesBefore, createList] of this.#pieces.entries()) {
      this.#unsent.push(() => {
        return encodePage({ rows: [{ kind: "piece", list: createList() }], piecesBefore });
      });
    }
    this.#unsent.push(() => page);
    this.#pieces = [];

    while (this.#unsent.length > 0) {
      const createPage = this.#unsent.shift()!;
      yield createPage();
    }
  }
}
