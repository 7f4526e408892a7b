// The overrides of one policy. An override is an exception for an exact key, an IP range or a pattern such as "vip-*":
// it gives them a plan or other limits, makes them unlimited, or blocks them. Of those that match a key and have not
// ended, the most specific one applies. A lookup and a change each cost the same, however many overrides there are.
//
// One key or pattern can have a chain of overrides, such as a block until noon and then the plan "pro".

import { optionError } from "../../options/options.ts";
import { type FieldName, pathOf } from "../../options/problem.ts";
import { canonicalKey } from "../../options/range-notation.ts";
import { LargeMap } from "../../platform/large-map.ts";
import { couldAllow, type LimitSet } from "../limit-set.ts";
import type { Policy } from "../policy.ts";
import type { OverrideOptions } from "../policy-options.ts";
import type { Cost } from "../request.ts";
import type { PolicyIds } from "./followed-limits.ts";
import { KeyPatterns } from "./key-patterns.ts";
import { chainOf, currentOf, readChain, readPinned, type TableEntry } from "./override-chain.ts";
import { type CompileOverride, OverrideEffects } from "./override-effects.ts";

/** dropSomeEnded() sweeps this many keys. A call of set() adds at most one, so ended overrides cannot pile up. */
const KEYS_PER_SWEEP = 2;

/** Like `patterns.find`, but an override may also name the key by a second spelling, such as a credential's hash. */
export type KeyAlias = (
  patterns: KeyPatterns<TableEntry>,
  key: string,
  accepts?: (entry: TableEntry) => boolean,
) => TableEntry | undefined;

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
  /** A hook, which only the service adds. */
  declare alias?: KeyAlias | undefined;

  /** The first entry of each chain, by the canonical notation of its key or pattern. */
  readonly #chains = new LargeMap<TableEntry>();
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

  // Lookups by the key of a request. These match patterns: "vip-7" finds the override of "vip-*".

  /** Returns the override that applies to a key at a time; undefined if the policy's own limits apply. */
  find(key: string, nowUs: number): TableEntry | undefined {
    const applies = (match: TableEntry) =>
      currentOf(match, nowUs) !== undefined && !this.yields?.(match.options.key, key, nowUs);
    return currentOf(this.#match(key, applies), nowUs);
  }

  /**
   * A quick test, for every check, of whether find() may have a result now. If the best match has no end, the answer is
   * true without reading the clock or calling `yields`.
   */
  mayApplyTo(key: string, clock: { now(): number }): boolean {
    const entry = this.#match(key);
    if (entry === undefined) return false;
    return entry.untilUs === Number.POSITIVE_INFINITY || this.find(key, clock.now()) !== undefined;
  }

  /** Whether the first override of any key, range or pattern that matches a key passes a test. */
  someMatch(key: string, test: (override: OverrideOptions) => boolean): boolean {
    return this.#match(key, ({ options }) => test(options)) !== undefined;
  }

  /**
   * For a request that the override `denying` can never allow: returns the first instant at which the key has limits
   * that could allow `cost`, after this override and perhaps further ones have ended. Infinity for never.
   * @param chosen the limits of the request, or else of the policy.
   */
  allowsFrom(key: string, denying: TableEntry, cost: Cost, chosen: LimitSet): number {
    let fromUs = denying.untilUs;
    while (fromUs !== Number.POSITIVE_INFINITY) {
      const next = this.find(key, fromUs);
      if (next === undefined) return couldAllow(chosen, cost) ? fromUs : Number.POSITIVE_INFINITY;

      // An override has an effect, its compiled limits, unless it blocks its keys or makes them unlimited.
      const { effect, options } = next;
      const allows = effect ? couldAllow(effect.limitsFor(chosen), cost) : options.unlimited;
      if (allows) return fromUs;
      fromUs = next.untilUs;
    }
    return Number.POSITIVE_INFINITY;
  }

  #match(key: string, accepts?: (entry: TableEntry) => boolean): TableEntry | undefined {
    const { alias } = this;
    return alias ? alias(this.#patterns, key, accepts) : this.#patterns.find(key, accepts);
  }

  // Lookups for editing, by the key or pattern as it was set. Only "vip-*" gets the override of "vip-*".

  /** Returns the first override of its chain, even if that has ended. */
  get(key: string): OverrideOptions | undefined {
    return this.#chains.get(canonicalKey(key))?.options;
  }

  /** Returns the first override of its chain that has not ended at a time. */
  getAt(key: string, nowUs: number): TableEntry | undefined {
    return currentOf(this.#chains.get(canonicalKey(key)), nowUs);
  }

  /** Returns the first override of every chain. */
  entries(): Generator<TableEntry> {
    return this.#chains.values();
  }

  // Changes.

  /**
   * Adds the overrides that the policy has in its options.
   * @throws TidegateError INVALID_OPTION naming the option by its path, e.g. "policies.api.overrides[3].key".
   */
  fill(overrides: readonly OverrideOptions[]): void {
    if (!Array.isArray(overrides)) throw optionError(this.#path, "a list of overrides", overrides);

    for (const [index, override] of overrides.entries()) {
      const field = pathOf(this.#path, index);
      const entry = { ...readPinned(this.#effects, field, override), isOption: true };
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
    return override.limits === undefined
      ? override
      : readPinned(this.#effects, field, override).options;
  }

  /**
   * Replaces the chain of a key. Each override applies when the one before it has ended. An empty list removes them.
   * @throws TidegateError INVALID_OPTION, and changes nothing.
   */
  set(key: string, overrides: readonly OverrideOptions[]): void {
    this.#replace(key, readChain(this.#effects, pathOf(this.#path, key), key, overrides));
  }

  /** The dry run of set(). */
  check(key: string, overrides: readonly OverrideOptions[]): void {
    readChain(this.#effects, pathOf(this.#path, key), key, overrides);
  }

  /** Removes a few chains whose overrides have all ended. The keys take turns. Call it with each set(). */
  dropSomeEnded(nowUs: number): void {
    for (let count = 0; count < KEYS_PER_SWEEP; count += 1) {
      const next = this.#chains.nextInTurn();
      if (next === undefined) continue;

      const [, first] = next;
      if (currentOf(first, nowUs) === undefined) this.#replace(first.options.key, undefined);
    }
  }

  /** Stores the chain of a key in place of its old one; undefined removes it. */
  #replace(key: string, first: TableEntry | undefined): void {
    const canonical = canonicalKey(key);
    const old = this.#chains.get(canonical);
    if (old !== undefined) this.#patterns.set(old.options.key, undefined);
    for (const { effect } of chainOf(old)) {
      if (effect !== undefined) this.#effects.release(effect);
    }

    if (first === undefined) {
      this.#chains.delete(canonical);
    } else {
      this.#patterns.set(first.options.key, first);
      this.#chains.set(canonical, first);
    }
    for (const { effect } of chainOf(first)) {
      if (effect !== undefined) this.#effects.hold(effect);
    }
    this.size = this.#chains.size;
  }
}
