// The overrides of one policy, by exact key, IP range or pattern. The most specific one applies, until it ends.
// A lookup and a change each cost the same, however many overrides there are.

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
import { effectText, type OverrideLimits, readOverride } from "./overrides.ts";

/** A checked override. */
export interface TableEntry {
  readonly options: OverrideOptions;
  /** Its end in microseconds since the epoch; Infinity if it has none. */
  readonly untilUs: number;
  /** Undefined if it blocks its keys, or makes them unlimited. */
  readonly effect: SharedEffect | undefined;
  /** The override of the same key that applies after this one has ended. */
  readonly next: TableEntry | undefined;
  /** Whether it comes from the option `overrides`. */
  readonly isOption: boolean;
}

/** Overrides with the same plan and limits share one effect, so that these are compiled once. */
interface SharedEffect extends OverrideLimits {
  readonly text: string;
  /** Number of entries that have it. */
  users: number;
}

/** Compiles the plan and limits of an override for its policy. Throws TidegateError INVALID_OPTION. */
type Compile = (field: FieldName, override: OverrideOptions) => OverrideLimits;

const MAX_RECENT = 32;

export class OverrideTable {
  /** Number of keys and patterns. */
  size = 0;
  /** The limits that these overrides refer to. */
  readonly ids: PolicyIds;
  /** By suffix: limits that an override has, or had. Keys may still have counts under them. */
  readonly units = new Map<string, Policy>();
  /** Whether find() skips the override of a pattern for a key. Only for the policies of a joined application. */
  yields: ((pattern: string, key: string, nowUs: number) => boolean) | undefined;
  /** By canonical key. */
  readonly #entries = new LargeMap<TableEntry>();
  readonly #patterns = new KeyPatterns<TableEntry>();
  readonly #effects = new Map<string, SharedEffect>();
  /** Also effects that no entry has, such as those before pin(). Thousands of keys may bring the same one. */
  readonly #recent = new Map<string, SharedEffect>();
  readonly #path: FieldName;
  readonly #compile: Compile;

  constructor(policy: string, ids: PolicyIds, compile: Compile) {
    this.ids = ids;
    this.#path = ["policies", policy, "overrides"];
    this.#compile = compile;
  }

  /**
   * Adds the option `overrides`.
   * @throws TidegateError INVALID_OPTION naming the option by its path, e.g. "policies.api.overrides[3].key".
   */
  fill(overrides: readonly OverrideOptions[]): void {
    if (!Array.isArray(overrides)) throw optionError(this.#path, "a list of overrides", overrides);
    for (const [index, override] of overrides.entries()) {
      const field = pathOf(this.#path, index);
      const entry = { ...this.#readNew(field, override), isOption: true };
      if (this.get(override.key) !== undefined)
        throw optionError(pathOf(field, "key"), "unique among the keys and patterns", override.key);
      this.#replace(override.key, entry);
    }
  }

  /**
   * Returns a new override in the form to save and to set(), which no later version of the policy can redirect.
   * @throws TidegateError INVALID_OPTION
   */
  pin(
    override: OverrideOptions,
    field: FieldName = pathOf(this.#path, override.key),
  ): OverrideOptions {
    return override.limits === undefined ? override : this.#readNew(field, override).options;
  }

  /**
   * Replaces the overrides of a key. Each applies when the one before it has ended. An empty list removes them.
   * @throws TidegateError INVALID_OPTION, and changes nothing.
   */
  set(key: string, overrides: readonly OverrideOptions[]): void {
    this.#replace(key, this.#readAll(key, overrides));
  }

  /** The dry run of set(). */
  check(key: string, overrides: readonly OverrideOptions[]): void {
    this.#readAll(key, overrides);
  }

  /**
   * Takes over the overrides that set() has put into the table of an earlier version of the policy. Returns the id of
   * a limit that one of them replaced, if the policy no longer has it.
   * @throws TidegateError INVALID_OPTION if one that has not ended does not fit.
   */
  inherit(earlier: OverrideTable, nowUs: number): string | undefined {
    let lost: string | undefined;
    for (const entry of earlier.entries()) {
      const lasting = entry.isOption ? [] : listOf(entry).filter(({ untilUs }) => untilUs > nowUs);
      if (lasting.length === 0) continue;
      const { key } = entry.options;
      const inherited = this.#readAll(
        key,
        lasting.map(({ options }) => followLimits(options, earlier.ids, this.ids)),
      );
      this.#replace(key, inherited);
      for (const [index, { effect, options }] of listOf(inherited).entries())
        lost ??= lasting[index]!.effect?.replaced?.flatMap((id) =>
          followId(id, earlier.ids, this.ids, options.plan),
        ).find((id) => !effect!.replaced!.includes(id));
    }
    return lost;
  }

  /** Visits the next two keys, and removes ended overrides. Call it with each set(), so that these cannot pile up. */
  dropSomeEnded(nowUs: number): void {
    for (let count = 0; count < 2; count += 1) {
      const entry = this.#entries.nextInTurn()?.[1];
      if (entry && currentOf(entry, nowUs) === undefined)
        this.#replace(entry.options.key, undefined);
    }
  }

  /** Returns the first override that was set for a key or pattern, in any notation. */
  get(key: string): OverrideOptions | undefined {
    return this.#entries.get(canonicalKey(key))?.options;
  }

  /** Returns the override of a key or pattern that has not ended at a time. */
  getAt(key: string, nowUs: number): TableEntry | undefined {
    return currentOf(this.#entries.get(canonicalKey(key)), nowUs);
  }

  /** Whether the first override of any key, range or pattern that matches a key passes a test. */
  someMatch(key: string, test: (override: OverrideOptions) => boolean): boolean {
    return this.#patterns.find(key, ({ options }) => test(options)) !== undefined;
  }

  /** Returns the first override of each key or pattern. */
  entries(): Generator<TableEntry> {
    return this.#entries.values();
  }

  /** Returns the override that applies to a key at a time; undefined if the policy's own limits apply. */
  find(key: string, nowUs: number): TableEntry | undefined {
    const entry = this.#patterns.find(
      key,
      (pattern) =>
        currentOf(pattern, nowUs) !== undefined && !this.yields?.(pattern.options.key, key, nowUs),
    );
    return currentOf(entry, nowUs);
  }

  /** Whether an override applies to a key now. Every check calls it, so it reads the clock only if it must. */
  appliesTo(key: string, clock: { now(): number }): boolean {
    const entry = this.#patterns.find(key);
    if (entry === undefined) return false;
    return entry.untilUs === Number.POSITIVE_INFINITY || this.find(key, clock.now()) !== undefined;
  }

  /**
   * Returns the earliest time at which `cost` could be allowed, if the override `holding` cannot allow it. That is
   * when it ends, or when the last of its successors ends that cannot allow it either. Infinity for never.
   * @param chosen the limits of the request, or else of the policy.
   */
  allowsFrom(key: string, holding: TableEntry, cost: Cost, chosen: LimitSet): number {
    for (let from = holding.untilUs; from !== Number.POSITIVE_INFINITY; ) {
      const next = this.find(key, from);
      if (next === undefined) return couldAllow(chosen, cost) ? from : Number.POSITIVE_INFINITY;
      if (next.effect ? couldAllow(next.effect.over(chosen), cost) : next.options.unlimited)
        return from;
      from = next.untilUs;
    }
    return Number.POSITIVE_INFINITY;
  }

  #readAll(key: string, overrides: readonly OverrideOptions[]): TableEntry | undefined {
    const field = pathOf(this.#path, key);
    let entry: TableEntry | undefined;
    for (const override of overrides.toReversed()) {
      entry = this.#read(field, override, entry);
      if (override.key !== key && canonicalKey(override.key) !== canonicalKey(key))
        throw optionError(pathOf(field, "key"), "left out", override.key);
    }
    return entry;
  }

  #readNew(field: FieldName, override: OverrideOptions): TableEntry {
    const entry = this.#read(field, override, undefined);
    const limits = entry.effect?.pin?.(field);
    return limits ? this.#read(field, { ...override, limits }, undefined) : entry;
  }

  #read(field: FieldName, options: OverrideOptions, next: TableEntry | undefined): TableEntry {
    const untilUs = readOverride(field, options);
    let effect: SharedEffect | undefined;
    if (!options.blocked && !options.unlimited) {
      const text = effectText(options);
      effect = this.#effects.get(text) ?? this.#recent.get(text);
      if (effect === undefined) {
        effect = { ...this.#compile(field, options), text, users: 0 };
        if (this.#recent.size >= MAX_RECENT) this.#recent.clear();
        this.#recent.set(text, effect);
      }
    }
    return { options: frozen(options), untilUs, effect, next, isOption: false };
  }

  #replace(key: string, entry: TableEntry | undefined): void {
    const name = canonicalKey(key);
    const before = this.#entries.get(name);
    if (before !== undefined) this.#patterns.set(before.options.key, undefined);
    for (const { effect } of listOf(before)) if (effect) this.#release(effect);
    if (entry === undefined) this.#entries.delete(name);
    else {
      this.#patterns.set(entry.options.key, entry);
      this.#entries.set(name, entry);
    }
    for (const { effect } of listOf(entry)) if (effect) this.#hold(effect);
    this.size = this.#entries.size;
  }

  #hold(effect: SharedEffect): void {
    effect.users += 1;
    this.#effects.set(effect.text, effect);
    for (const policy of effect.limits.policies) this.units.set(policy.suffix, policy);
  }

  #release(effect: SharedEffect): void {
    effect.users -= 1;
    if (effect.users === 0) this.#effects.delete(effect.text);
  }
}

/** Copies an override, which its caller may change later. A frozen one is kept: the service has 100,000 of them. */
function frozen(override: OverrideOptions): OverrideOptions {
  if (Object.isFrozen(override)) return override;
  const limits = override.limits?.map((limit) => ({ ...limit }));
  return Object.freeze({ ...override, ...(limits && { limits }) });
}

/** Returns an entry and its successors. */
function listOf(entry: TableEntry | undefined): TableEntry[] {
  return entry === undefined ? [] : [entry, ...listOf(entry.next)];
}

/** Returns the first of an entry and its successors that has not ended. */
function currentOf(entry: TableEntry | undefined, nowUs: number): TableEntry | undefined {
  return entry !== undefined && nowUs >= entry.untilUs ? currentOf(entry.next, nowUs) : entry;
}
