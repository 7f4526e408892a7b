// Searches the overrides or the changes, and returns one page of the matches. There may be 100,000 items, so a search
// yields after each one, and its caller lets requests run in between.

import type { OverrideOptions } from "tidegate";
import { type Change, type ChangeLog, inOrder, type LivePolicy } from "tidegate-control";
import type { Steps } from "tidegate-control/base";

interface Page<Item> {
  readonly items: Item[];
  /** Number of matches on all pages. */
  readonly total: number;
  readonly hasMore: boolean;
}

interface Search<Cursor> {
  /** A string to find, in any case; "" matches all. */
  readonly search: string;
  /** The last item of the previous page. */
  readonly after: Cursor | undefined;
  readonly limit: number;
}

/** Returns the overrides that have not ended. */
export function* overridesAt({ overrides }: LivePolicy, nowMs: number): Generator<OverrideOptions> {
  for (const { options, untilUs } of overrides.entries()) {
    if (untilUs > 1_000 * nowMs) yield options;
  }
}

/** Sorted by key. The search finds a part of a key or of a plan's name, or else the words "blocked" and "unlimited". */
export function pageOfOverrides(
  all: Iterable<OverrideOptions>,
  { search, hashedSearch, after, limit }: Search<string> & { readonly hashedSearch?: string },
): Steps<Page<OverrideOptions>> {
  const searchesEffect = /^(blocked|unlimited)$/i.test(search);
  const searchedFieldsOf = (override: OverrideOptions) =>
    searchesEffect
      ? [effectOf(override)]
      : [asSearched(override.key, search, hashedSearch), override.plan];

  const cursor = after === undefined ? undefined : { key: after };
  return findPage(all, searchedFieldsOf, compareKeys, { search, after: cursor, limit });
}

/** A search for a credential finds the keys that have its hash. */
function asSearched(key: string | undefined, search: string, hashedSearch = search) {
  return hashedSearch !== search && key?.includes(hashedSearch) ? search : key;
}

function effectOf({ blocked, unlimited }: OverrideOptions): string | undefined {
  if (blocked) return "blocked";
  return unlimited ? "unlimited" : undefined;
}

function compareKeys(a: OverrideOptions, b: OverrideOptions): number {
  if (a.key === b.key) return 0;
  return a.key < b.key ? -1 : 1;
}

/** Newest first. */
export function pageOfChanges(
  log: ChangeLog,
  isShown: (change: Change) => boolean,
  search: Search<Change>,
): Steps<Page<Change>> {
  const keyOf = ({ policy, key }: Change) =>
    asSearched(key, search.search, log.hashKey(policy, search.search));
  const searchedFieldsOf = (change: Change) =>
    isShown(change)
      ? [change.policy, keyOf(change), change.author, change.caller, change.reason, change.summary]
      : [];
  const order = (a: Change, b: Change) => (a === b ? 0 : inOrder(b, a));
  return findPage(log.changes.toReversed(), searchedFieldsOf, order, search);
}

function* findPage<Item>(
  all: Iterable<Item>,
  searchedFieldsOf: (item: Item) => (string | undefined)[],
  order: (a: Item, b: Item) => number,
  { search, after, limit }: Search<Item>,
): Steps<Page<Item>> {
  const wanted = search.toLowerCase();
  const matches = (text: string | undefined) =>
    text !== undefined && (wanted === "" || text.toLowerCase().includes(wanted));

  const page = new SmallestItems(limit, order);
  let total = 0;
  let afterCursor = 0;
  for (const item of all) {
    yield;
    if (!searchedFieldsOf(item).some(matches)) continue;

    total += 1;
    if (after === undefined || order(item, after) > 0) {
      afterCursor += 1;
      page.add(item);
    }
  }
  return { items: page.sorted(), total, hasMore: afterCursor > limit };
}

/** Keeps the smallest of many items. One sort of them all would block the event loop, so it sorts a few at a time. */
class SmallestItems<Item> {
  readonly #limit: number;
  readonly #order: (a: Item, b: Item) => number;
  #candidates: Item[] = [];
  /** We have enough items up to this one, so no larger one is needed. */
  #cutoff: Item | undefined;

  constructor(limit: number, order: (a: Item, b: Item) => number) {
    this.#limit = limit;
    this.#order = order;
  }

  add(item: Item): void {
    if (this.#cutoff !== undefined && this.#order(item, this.#cutoff) >= 0) return;

    this.#candidates.push(item);
    if (this.#candidates.length >= 2 * this.#limit) {
      this.#candidates = this.sorted();
      this.#cutoff = this.#candidates.at(-1);
    }
  }

  sorted(): Item[] {
    return this.#candidates.toSorted(this.#order).slice(0, this.#limit);
  }
}
