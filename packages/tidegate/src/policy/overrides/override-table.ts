// The overrides of one policy. An override is an exception for an exact key, an IP range or a pattern such as "vip-*":
// it gives them a plan or other limits, makes them unlimited, or blocks them. Of those that match a key and have not
// ended, the most specific one applies. A lookup and a change each cost the same, however many overrides there are.
//
// One key or pattern can have a chain of overrides, such as a block until noon and then the plan "pro".

import { canonicalKey } from "../../options/address-ranges.ts";
import { optionError } from "../../options/options.ts";
import { type FieldName, pathOf } from "../../options/problem.ts";
import { LargeMap } from "../../platform/large-map.ts";
import { couldAllow, type LimitSet } from "../limit-set.ts";
import type { Policy } from "../policy.ts";
import type { OverrideOptions } from "../policy-options.ts";
import type { Cost } from "../request.ts";
import { followId, followLimits, type PolicyIds } from "./followed-limits.ts";
import { KeyPatterns } from "./key-patterns.ts";
import { type CompileOverride, OverrideEffects, type SharedEffect } from "./override-effects.ts";
import { readOverride } from "./overrides.ts";

/** A checked override. */
export interface TableEntry {
  readonly options: OverrideOptions;
  /** Its end in microseconds since the epoch; Infinity if it has none. */
  readonly untilUs: number;
  /** Its plan and limits, compiled. Undefined if it blocks its keys, or makes them unlimited. */
  readonly effect: SharedEffect | undefined;
  /** The override of the same key that applies after this one has ended. */
  readonly next: TableEntry | undefined;
  /** Whether it comes from the policy's option `overrides`, and not from set(). */
  readonly isOption: boolean;
}

/** dropSomeEnded() sweeps this many keys. A call of set() adds at most one, so ended overrides cannot pile up. */
const SWEPT_KEYS = 2;

export class OverrideTable {
  /** Number of keys and patterns. Every check reads it, so it is a field for speed. Only this class writes it. */
  size = 0;
  /** The ids of the policy's limits, to which these overrides refer. */
  readonly ids: PolicyIds;
  /** The units that overrides count or have counted, by suffix such as "/tokens", each with some of its limits. */
  readonly units: ReadonlyMap<string, Policy>;
  /**
   * A hook: if it returns true, find() passes over a match. The dashboard sets it, so that an override from an
   * application's code cannot lift an operator's block of a wider pattern.
   */
  yields: ((pattern: string, key: string, nowUs: number) => boolean) | undefined;

  /** The first entry of each chain, by the canonical notation of its key or pattern. */
  readonly #entries = new LargeMap<TableEntry>();
  /** The same entries, indexed to find the matches of a key. */
  readonly #patterns = new KeyPatterns<TableEntry>();
  readonly #effects: OverrideEffects;
  readonly #path: FieldName;

  constructor(policy: string, ids: PolicyIds, compile: CompileOverride) {
    this.ids = ids;
    this.#path = ["policies", policy, "overrides"];
    this.#effects = new OverrideEffects(compile);
    this.units = this.#effects.units;
  }

  // Lookups by the key of a request.

  /** Returns the override that applies to a key at a time; undefined if the policy's own limits apply. */
  find(key: string, nowUs: number): TableEntry | undefined {
    const applies = (match: TableEntry) =>
      currentOf(match, nowUs) !== undefined && !this.yields?.(match.options.key, key, nowUs);
    return currentOf(this.#patterns.find(key, applies), nowUs);
  }

  /** Whether an override applies to a key now. Every check calls it, so it reads the clock only if it must. */
  appliesTo(key: string, clock: { now(): number }): boolean {
    const entry = this.#patterns.find(key);
    if (entry === undefined) return false;
    return entry.untilUs === Number.POSITIVE_INFINITY || this.find(key, clock.now()) !== undefined;
  }

  /** Whether the first override of any key, range or pattern that matches a key passes a test. */
  someMatch(key: string, test: (override: OverrideOptions) => boolean): boolean {
    return this.#patterns.find(key, ({ options }) => test(options)) !== undefined;
  }

  /**
   * For a request that the override `denying` can never allow: returns the first instant at which the key has limits
   * that could allow `cost`, after this override and perhaps further ones have ended. Infinity for never.
   * @param chosen the limits of the request, or else of the policy.
   */
  allowsFrom(key: string, denying: TableEntry, cost: Cost, chosen: LimitSet): number {
    let from = denying.untilUs;
    while (from !== Number.POSITIVE_INFINITY) {
      const next = this.find(key, from);
      if (next === undefined) return couldAllow(chosen, cost) ? from : Number.POSITIVE_INFINITY;

      const { effect, options } = next;
      const allows = effect ? couldAllow(effect.over(chosen), cost) : options.unlimited;
      if (allows) return from;
      from = next.untilUs;
    }
    return Number.POSITIVE_INFINITY;
  }

  // Lookups by the key or pattern for which an override was set, in any notation.

  /** Returns the first override of its chain, even if that has ended. */
  get(key: string): OverrideOptions | undefined {
    return this.#entries.get(canonicalKey(key))?.options;
  }

  /** Returns the first override of its chain that has not ended at a time. */
  getAt(key: string, nowUs: number): TableEntry | undefined {
    return currentOf(this.#entries.get(canonicalKey(key)), nowUs);
  }

  /** Returns the first override of every chain. */
  entries(): Generator<TableEntry> {
    return this.#entries.values();
  }

  // Changes.

  /**
   * Adds the option `overrides`.
   * @throws TidegateError INVALID_OPTION naming the option by its path, e.g. "policies.api.overrides[3].key".
   */
  fill(overrides: readonly OverrideOptions[]): void {
    if (!Array.isArray(overrides)) throw optionError(this.#path, "a list of overrides", overrides);

    for (const [index, override] of overrides.entries()) {
      const field = pathOf(this.#path, index);
      const entry = { ...this.#readPinned(field, override), isOption: true };
      if (this.get(override.key) !== undefined) {
        throw optionError(pathOf(field, "key"), "unique among the keys and patterns", override.key);
      }
      this.#replace(override.key, entry);
    }
  }

  /**
   * Returns a new override in the form to save and to set(). Each of its limits is named after the limit that it
   * replaces now, so that no later version of the policy can redirect it.
   * @throws TidegateError INVALID_OPTION
   */
  pin(
    override: OverrideOptions,
    field: FieldName = pathOf(this.#path, override.key),
  ): OverrideOptions {
    return override.limits === undefined ? override : this.#readPinned(field, override).options;
  }

  /**
   * Replaces the chain of a key. Each override applies when the one before it has ended. An empty list removes them.
   * @throws TidegateError INVALID_OPTION, and changes nothing.
   */
  set(key: string, overrides: readonly OverrideOptions[]): void {
    this.#replace(key, this.#readChain(key, overrides));
  }

  /** The dry run of set(). */
  check(key: string, overrides: readonly OverrideOptions[]): void {
    this.#readChain(key, overrides);
  }

  /**
   * Takes over the overrides that set() has put into the table of an earlier version of the policy.
   * @returns the id of a limit that one of them replaced, if the policy no longer has it.
   * @throws TidegateError INVALID_OPTION if one that has not ended does not fit.
   */
  inherit(earlier: OverrideTable, nowUs: number): string | undefined {
    let lostId: string | undefined;
    for (const first of earlier.entries()) {
      if (first.isOption) continue;
      const lasting = chainOf(first).filter(({ untilUs }) => untilUs > nowUs);
      if (lasting.length === 0) continue;

      const { key } = first.options;
      const followed = lasting.map(({ options }) => followLimits(options, earlier.ids, this.ids));
      const inherited = this.#readChain(key, followed);
      this.#replace(key, inherited);

      for (const [index, entry] of chainOf(inherited).entries()) {
        lostId ??= this.#findLostId(lasting[index]!, earlier.ids, entry);
      }
    }
    return lostId;
  }

  /** Returns a limit that `old` replaced, but its successor `inherited` does not. */
  #findLostId(old: TableEntry, oldIds: PolicyIds, inherited: TableEntry): string | undefined {
    const replacedBefore = old.effect?.replaced ?? [];
    const replacedNow = inherited.effect?.replaced ?? [];
    return replacedBefore
      .flatMap((id) => followId(id, oldIds, this.ids, inherited.options.plan))
      .find((id) => !replacedNow.includes(id));
  }

  /** Removes a few chains whose overrides have all ended. The keys take turns. Call it with each set(). */
  dropSomeEnded(nowUs: number): void {
    for (let count = 0; count < SWEPT_KEYS; count += 1) {
      const next = this.#entries.nextInTurn();
      if (next === undefined) continue;

      const [, first] = next;
      if (currentOf(first, nowUs) === undefined) this.#replace(first.options.key, undefined);
    }
  }

  /** Stores the chain of a key in place of its old one; undefined removes it. */
  #replace(key: string, first: TableEntry | undefined): void {
    const canonical = canonicalKey(key);
    const old = this.#entries.get(canonical);
    if (old !== undefined) this.#patterns.set(old.options.key, undefined);
    for (const { effect } of chainOf(old)) {
      if (effect !== undefined) this.#effects.release(effect);
    }

    if (first === undefined) {
      this.#entries.delete(canonical);
    } else {
      this.#patterns.set(first.options.key, first);
      this.#entries.set(canonical, first);
    }
    for (const { effect } of chainOf(first)) {
      if (effect !== undefined) this.#effects.hold(effect);
    }
    this.size = this.#entries.size;
  }

  /** Checks the overrides of a key, links them, and returns the first. */
  #readChain(key: string, overrides: readonly OverrideOptions[]): TableEntry | undefined {
    const field = pathOf(this.#path, key);
    let first: TableEntry | undefined;
    for (const override of overrides.toReversed()) {
      first = this.#readEntry(field, override, first);

      const isSameKey = override.key === key || canonicalKey(override.key) === canonicalKey(key);
      if (!isSameKey) throw optionError(pathOf(field, "key"), "left out", override.key);
    }
    return first;
  }

  #readPinned(field: FieldName, override: OverrideOptions): TableEntry {
    const entry = this.#readEntry(field, override);
    const limits = entry.effect?.pin?.(field);
    return limits === undefined ? entry : this.#readEntry(field, { ...override, limits });
  }

  #readEntry(field: FieldName, options: OverrideOptions, next?: TableEntry): TableEntry {
    const untilUs = readOverride(field, options);
    const hasLimits = !options.blocked && !options.unlimited;
    const effect = hasLimits ? this.#effects.getOrCompile(field, options) : undefined;
    return { options: frozenCopy(options), untilUs, effect, next, isOption: false };
  }
}

/** The caller may change its object later. A frozen one needs no copy, which matters with 100,000 of them. */
function frozenCopy(override: OverrideOptions): OverrideOptions {
  if (Object.isFrozen(override)) return override;

  const limits = override.limits?.map((limit) => ({ ...limit }));
  return Object.freeze({ ...override, ...(limits && { limits }) });
}

/** Returns an entry and its successors. */
function chainOf(entry: TableEntry | undefined): TableEntry[] {
  return entry === undefined ? [] : [entry, ...chainOf(entry.next)];
}

/** Returns the first entry of a chain that has not ended. */
function currentOf(first: TableEntry | undefined, nowUs: number): TableEntry | undefined {
  let entry = first;
  while (entry !== undefined && nowUs >= entry.untilUs) entry = entry.next;
  return entry;
}
