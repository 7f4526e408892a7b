// The effect of an override is its plan and its limits, compiled. A policy may have 100,000 overrides but only a few
// different effects, so equal overrides share one. Effects are reference-counted, and dropped with their last override.

import type { FieldName } from "../../options/problem.ts";
import type { Policy } from "../policy.ts";
import type { OverrideOptions } from "../policy-options.ts";
import type { OverrideLimits } from "./compile-override.ts";
import { effectText } from "./overrides.ts";

export interface SharedEffect extends OverrideLimits {
  /** Equal for overrides with the same plan and limits. */
  readonly text: string;
  /** The number of overrides that have it. Only OverrideEffects writes it. */
  users: number;
}

/** Compiles the plan and limits of an override for its policy. Throws TidegateError INVALID_OPTION. */
export type CompileOverride = (field: FieldName, override: OverrideOptions) => OverrideLimits;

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

  /** Returns the effect of an override. Call hold() if the override is stored. */
  getOrCompile(field: FieldName, override: OverrideOptions): SharedEffect {
    const text = effectText(override);
    const known = this.#inUse.get(text) ?? this.#recent.get(text);
    if (known !== undefined) return known;

    const effect = { ...this.#compile(field, override), text, users: 0 };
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
  }

  release(effect: SharedEffect): void {
    effect.users -= 1;
    if (effect.users === 0) this.#inUse.delete(effect.text);
  }
}
