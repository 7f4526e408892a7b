// A doubly linked list whose items hold their own links, so that an item is removed at once and needs no second object.

/** The neighbours of an item. Only its list writes them. */
export interface Linked<Item> {
  before: Item | undefined;
  after: Item | undefined;
}

export class LinkedList<Item extends Linked<Item>> {
  first: Item | undefined;
  last: Item | undefined;

  /** Inserts an item after another one; without one, at the start. */
  insertAfter(before: Item | undefined, item: Item): void {
    this.#link(item, before === undefined ? this.first : before.after);
    this.#link(before, item);
  }

  /**
   * Removes an item and clears its links. Otherwise, a removed item in the garbage collector's old generation would
   * keep the next one alive until that is old as well, and so on.
   */
  remove(item: Item): void {
    this.#link(item.before, item.after);
    item.before = undefined;
    item.after = undefined;
  }

  /** Makes two items neighbours. Undefined stands for an end of the list. */
  #link(before: Item | undefined, after: Item | undefined): void {
    if (before === undefined) this.first = after;
    else before.after = after;
    if (after === undefined) this.last = before;
    else after.before = before;
  }
}
