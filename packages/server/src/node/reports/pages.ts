// Pages of the overrides and of the changes. Each searches all of them, in slices.

import type { OverrideOptions } from "tidegate";
import { type Change, type ChangeLog, inOrder, type LivePolicy } from "tidegate-control";
import type { Steps } from "tidegate-control/base";

interface Found<Item> {
  readonly items: Item[];
  /** Number of matches on all pages. */
  readonly total: number;
  readonly hasMore: boolean;
}

interface Search<Cursor> {
  /** A string to find, in any case; "" matches all. */
  readonly search: string;
  readonly after: Cursor | undefined;
  readonly limit: number;
}

/** Returns the overrides that have not ended. */
export function* overridesAt({ overrides }: LivePolicy, nowMs: number): Generator<OverrideOptions> {
  for (const { options, untilUs } of overrides.entries())
    if (untilUs > 1_000 * nowMs) yield options;
}

/** By key. The search finds a part of a key or of a plan's name, and the words "blocked" and "unlimited". */
export function pageOfOverrides(
  all: Iterable<OverrideOptions>,
  { search, after, limit }: Search<string>,
): Steps<Found<OverrideOptions>> {
  const isKind = /^(blocked|unlimited)$/i.test(search);
  const searchedFieldsOf = ({ key, plan, blocked, unlimited }: OverrideOptions) =>
    isKind ? [blocked ? "blocked" : unlimited ? "unlimited" : undefined] : [key, plan];
  const order = (a: OverrideOptions, b: OverrideOptions) =>
    a.key < b.key ? -1 : a.key > b.key ? 1 : 0;
  const cursor = after === undefined ? undefined : { key: after };
  return findPage(all, searchedFieldsOf, order, { search, after: cursor, limit });
}

/** Newest first. */
export function pageOfChanges(
  log: ChangeLog,
  isShown: (change: Change) => boolean,
  search: Search<Change>,
): Steps<Found<Change>> {
  const searchedFieldsOf = (change: Change) =>
    isShown(change)
      ? [change.policy, change.key, change.author, change.caller, change.reason, change.summary]
      : [];
  const order = (a: Change, b: Change) => (a === b ? 0 : inOrder(b, a));
  return findPage(log.changes.toReversed(), searchedFieldsOf, order, search);
}

function* findPage<Item>(
  all: Iterable<Item>,
  searchedFieldsOf: (item: Item) => (string | undefined)[],
  order: (a: Item, b: Item) => number,
  { search, after, limit }: Search<Item>,
): Steps<Found<Item>> {
  const wanted = search.toLowerCase();
  const matches = (text: string | undefined) =>
    text !== undefined && (wanted === "" || text.toLowerCase().includes(wanted));
  let items: Item[] = [];
  let total = 0;
  let later = 0;
  let last: Item | undefined;
  for (const item of all) {
    yield;
    if (!searchedFieldsOf(item).some(matches)) continue;
    total += 1;
    if (after !== undefined && order(item, after) <= 0) continue;
    later += 1;
    if (last === undefined || order(item, last) < 0) items.push(item);
    if (items.length < 2 * limit) continue;
    items = items.sort(order).slice(0, limit);
    last = items.at(-1);
  }
  return { items: items.sort(order).slice(0, limit), total, hasMore: later > limit };
}
