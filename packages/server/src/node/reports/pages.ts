// Returns one page of the overrides or the changes. There may be 100,000 items, so a page without a search comes from a
// sorted index. A search reads all items. It yields after every few, and its caller lets requests run in between.

import type { OverrideOptions } from "tidegate";
import { type Change, type ChangeLog, type LivePolicy, newestFirst } from "tidegate-control";
import { type Steps, toMs } from "tidegate-control/base";
import { compareKeys, indexOverrides } from "./override-index.ts";

/** Each step reads the clock, which costs more than an item. */
const ITEMS_PER_STEP = 256;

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

/** The changes that a list shows. */
interface ChangeFilter {
  readonly mayRead: (policy: string) => boolean;
  readonly fromMs: number;
  /** The first time that is left out. */
  readonly endMs: number;
}

/** Returns the overrides that have not ended. */
export function* overridesAt({ overrides }: LivePolicy, nowMs: number): Generator<OverrideOptions> {
  for (const { options, untilUs } of overrides.entries()) {
    if (untilUs > 1_000 * nowMs) yield options;
  }
}

/** Sorted by key. */
export function* pageOfOverrides(
  policy: LivePolicy,
  nowMs: number,
  { after, limit }: Omit<Search<string>, "search">,
): Steps<Page<OverrideOptions>> {
  const index = yield* indexOverrides(policy);
  const items: OverrideOptions[] = [];
  for (const override of index.listAt(nowMs, after)) {
    items.push(override);
    if (items.length > limit) break;
  }
  return {
    items: items.slice(0, limit),
    total: index.countAt(nowMs),
    hasMore: items.length > limit,
  };
}

/** Sorted by key. The search finds a part of a key or of a plan's name, or else the words "blocked" and "unlimited". */
export function searchOverrides(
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

/** Newest first. */
export function pageOfChanges(
  log: ChangeLog,
  filter: ChangeFilter,
  search: Search<Change>,
): Steps<Page<Change>> {
  return search.search === ""
    ? mergeChanges(log, filter, search)
    : searchChanges(log, filter, search);
}

/** Takes the newest changes of each policy, and keeps the newest of those. */
function* mergeChanges(
  log: ChangeLog,
  { mayRead, fromMs, endMs }: ChangeFilter,
  { after, limit }: Search<Change>,
): Steps<Page<Change>> {
  const isTooNew = ({ at }: Change) => toMs(at) >= endMs;
  const isNotTooOld = ({ at }: Change) => toMs(at) >= fromMs;
  const isBeforePage = (change: Change) =>
    isTooNew(change) || (after !== undefined && newestFirst(change, after) <= 0);

  const page = new SmallestItems(limit, newestFirst);
  let total = 0;
  let afterCursor = 0;
  for (const [policy, changes] of log.byPolicy) {
    if (!mayRead(policy)) continue;

    const end = changes.countBefore(isNotTooOld);
    const count = Math.max(end - changes.countBefore(isBeforePage), 0);
    total += Math.max(end - changes.countBefore(isTooNew), 0);
    afterCursor += count;

    let wanted = Math.min(count, limit);
    for (const change of changes.from(isBeforePage)) {
      if (wanted === 0 || !page.add(change)) break;
      wanted -= 1;
    }
    yield;
  }
  return { items: page.sorted(), total, hasMore: afterCursor > limit };
}

function searchChanges(
  log: ChangeLog,
  { mayRead, fromMs, endMs }: ChangeFilter,
  search: Search<Change>,
): Steps<Page<Change>> {
  const isInRange = (atMs: number) => atMs >= fromMs && atMs < endMs;
  const keyOf = ({ policy, key }: Change) =>
    asSearched(key, search.search, log.hashKey(policy, search.search));
  const searchedFieldsOf = (change: Change) =>
    mayRead(change.policy) && isInRange(toMs(change.at))
      ? [change.policy, keyOf(change), change.author, change.caller, change.reason, change.summary]
      : [];
  return findPage(log.changes.toReversed(), searchedFieldsOf, newestFirst, search);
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
  let seen = 0;
  for (const item of all) {
    seen += 1;
    if (seen % ITEMS_PER_STEP === 0) yield;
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

  /** Returns false if the item is too large to be needed. */
  add(item: Item): boolean {
    if (this.#cutoff !== undefined && this.#order(item, this.#cutoff) >= 0) return false;

    this.#candidates.push(item);
    if (this.#candidates.length >= 2 * this.#limit) {
      this.#candidates = this.sorted();
      this.#cutoff = this.#candidates.at(-1);
    }
    return true;
  }

  sorted(): Item[] {
    return this.#candidates.toSorted(this.#order).slice(0, this.#limit);
  }
}
