// The effect of an override is its plan and its limits, compiled. A policy may have 100,000 overrides but only a few
// different effects, so equal overrides share one. Effects are reference-counted, and dropped with their last override.

import type { FieldName } from "../../options/problem.ts";
import { referWeakly } from "../../platform/budgeted-cache.ts";
import { compiledBudget } from "../compiled-budget.ts";
import type { LimitSet } from "../limit-set.ts";
import type { Policy } from "../policy.ts";
import type { OverrideLimits } from "./compile-override.ts";
import { type ChangedOverride, effectText } from "./overrides.ts";

/** Compiles the plan and limits of an override for its policy. Throws TidegateError INVALID_OPTION. */
export type CompileOverride = (field: FieldName, override: ChangedOverride) => OverrideLimits;

/** The size of a compiled effect with limits of its own, in bytes, as measured. */
const COMPILED_BYTES = 3_000;

/** A cache of one entry, which the budget of compiled limits may empty. */
class CompiledSlot {
  compiled: OverrideLimits | undefined;

  constructor(compiled: OverrideLimits) {
    this.compiled = compiled;
  }

  addToBudget(): void {
    compiledBudget.add({ cache: referWeakly(this), key: "", bytes: COMPILED_BYTES });
  }

  delete(): void {
    this.compiled = undefined;
  }
}

/** After allowEviction(), it may lose its compiled form at any time, and then compiles it again. */
export class SharedEffect {
  /** Equal for overrides with the same plan and limits. */
  readonly text: string;
  /** The number of overrides that have it. Only OverrideEffects writes it. */
  users = 0;
  readonly #slot: CompiledSlot;
  #isEvictable = false;
  readonly #field: FieldName;
  readonly #override: ChangedOverride;
  readonly #compile: CompileOverride;

  /** @throws TidegateError INVALID_OPTION */
  constructor(text: string, field: FieldName, override: ChangedOverride, compile: CompileOverride) {
    this.text = text;
    this.#field = field;
    this.#override = override;
    this.#compile = compile;
    this.#slot = new CompiledSlot(compile(field, override));
  }

  get limits(): LimitSet {
    return this.#get().limits;
  }

  get replaced(): OverrideLimits["replaced"] {
    return this.#get().replaced;
  }

  get pin(): OverrideLimits["pin"] {
    return this.#get().pin;
  }

  limitsFor(chosen: LimitSet): LimitSet {
    return this.#get().limitsFor(chosen);
  }

  allowEviction(): void {
    // Without limits, an effect only points to its plan.
    if (this.#isEvictable || this.#override.limits === undefined) return;
    this.#isEvictable = true;
    this.#slot.addToBudget();
  }

  #get(): OverrideLimits {
    return this.#slot.compiled ?? this.#compileAgain();
  }

  #compileAgain(): OverrideLimits {
    const compiled = this.#compile(this.#field, this.#override);
    this.#slot.compiled = compiled;
    this.#slot.addToBudget();
    return compiled;
  }
}

/** Maximum number of effects in the cache of recent ones. */
const MAX_RECENT = 32;

export class OverrideEffects {
  /**
   * The units that effects count or have counted, by their suffix such as "/tokens". Each has the Policy of that unit
   * from the effect held last. No unit is ever removed, because keys may still have counts in it.
   */
  readonly units = new Map<string, Policy>();
  /** The effects that have users, by their text. */
  readonly #inUse = new Map<string, SharedEffect>();
  /**
   * The effects compiled last, with or without users. An override that is only checked, or is rewritten before it is
   * stored, never becomes a user. Thousands of keys may bring the same such override.
   */
  readonly #recent = new Map<string, SharedEffect>();
  readonly #compile: CompileOverride;

  constructor(compile: CompileOverride) {
    this.#compile = compile;
  }

  /** Returns the effect of an override, which must not change later. Call hold() if the override is stored. */
  getOrCompile(field: FieldName, override: ChangedOverride): SharedEffect {
    const text = effectText(override);
    const known = this.#inUse.get(text) ?? this.#recent.get(text);
    if (known !== undefined) return known;

    const effect = new SharedEffect(text, field, override, this.#compile);
    if (this.#recent.size >= MAX_RECENT) this.#recent.clear();
    this.#recent.set(text, effect);
    return effect;
  }

  /** Adds a user to an effect, and records its units. */
  hold(effect: SharedEffect): void {
    effect.users += 1;
    this.#inUse.set(effect.text, effect);
    for (const policy of effect.limits.policies) {
      this.units.set(policy.suffix, policy);
    }

    // A file is validated with a throwaway policy for each override. The budget would keep all of them alive, because
    // a WeakRef holds its target until the running code has ended.
    if (this.#inUse.size > 1) effect.allowEviction();
  }

  release(effect: SharedEffect): void {
    effect.users -= 1;
    if (effect.users === 0) this.#inUse.delete(effect.text);
  }
}
