// The policies of a limiter, and the limits of each key: the policy's own, those of an override, or none.

import { createBlocked, createUnlimited, type Decision } from "../decision.ts";
import { TidegateError } from "../errors.ts";
import type { CheckRequest, LimitDescription, PolicyDescription } from "../limiter.ts";
import { optionError, unknownName, validateWord } from "../options/options.ts";
import { type FieldName, invalid } from "../options/problem.ts";
import { compilePolicy } from "../policy/compile-policy.ts";
import { countedKey } from "../policy/counted-key.ts";
import { memoize } from "../policy/memoize.ts";
import { couldAdmit, type Overrides } from "../policy/overrides.ts";
import {
  CANDIDATE,
  COORDINATIONS,
  type CoordinationName,
  type Policy,
  type PolicyOptions,
  withLimits,
} from "../policy/policy.ts";
import { requestError } from "../policy/request.ts";
import type { Clock } from "../ports/clock.ts";
import type { Store } from "../ports/store.ts";

/** A policy with its overrides and its store. It is also the target of keys without an override. */
export interface LimiterPolicy {
  readonly fixed: undefined;
  readonly policy: Policy;
  readonly overrides: Overrides | undefined;
  readonly store: Store;
  /**
   * Returns the entry for a request with `ownLimits`. Absent if the policy does not support them.
   * @throws TidegateError INVALID_OPTION
   */
  readonly withOwnLimits?: (limits: PolicyOptions["limits"]) => LimiterPolicy;
}

/** How a key is decided: by limits, or by a fixed decision if it is blocked or unlimited. */
export type Target = LimitedTarget | { readonly fixed: Decision };

/** Limits, and the store that applies them. */
export interface LimitedTarget {
  readonly fixed: undefined;
  readonly policy: Policy;
  readonly store: Store;
  /**
   * Milliseconds until other limits apply that could admit the cost. Absent if the current ones could, or none will.
   */
  readonly laterMs?: number | undefined;
}

export interface PolicyEntriesOptions {
  /** The coordination of policies that set none. */
  readonly coordination: CoordinationName;
  readonly region: string;
  readonly clock: Clock;
  /** Returns the store of all policies with a coordination. */
  readonly storeOf: (coordination: CoordinationName) => Store;
}

export class PolicyEntries {
  readonly #entries = new Map<string, LimiterPolicy>();
  /** By the name under which they are counted. */
  readonly #candidates = new Map<string, LimiterPolicy>();
  readonly #options: PolicyEntriesOptions;
  readonly #describe = memoize(describe);
  /** Increases whenever the result of `find` may have changed. */
  generation = 0;
  hasCandidates = false;
  #default: string | undefined;

  constructor(options: PolicyEntriesOptions) {
    this.#options = options;
  }

  /**
   * Adds or replaces a policy.
   * @throws TidegateError INVALID_OPTION
   */
  set(name: string, options: PolicyOptions): void {
    const { region, storeOf } = this.#options;
    const coordination = this.coordinationOf(name, options);
    const { policy, overrides, candidate } = compilePolicy(name, options, { coordination, region });
    const store = storeOf(coordination);
    store.use?.(policy);
    const entry: LimiterPolicy = { fixed: undefined, policy, overrides, store };
    // Peers receive only counts, and permits are released without their limits.
    const isFixed = coordination === "gossip" || policy.hasPermits;
    this.#entries.set(name, isFixed ? entry : acceptOwnLimits(entry, options, region));
    if (candidate !== undefined) store.use?.(candidate);
    this.#changed(
      name,
      candidate && { fixed: undefined, policy: candidate, overrides: undefined, store },
    );
  }

  /** See Limiter.deletePolicy(). */
  delete(name: string): void {
    if (name === this.#default)
      throw optionError("name", "another policy than the defaultPolicy", name);
    if (!this.#entries.delete(name)) throw this.#unknown(name);
    this.#changed(name, undefined);
  }

  #changed(name: string, candidate: LimiterPolicy | undefined): void {
    if (candidate === undefined) this.#candidates.delete(name + CANDIDATE);
    else this.#candidates.set(name + CANDIDATE, candidate);
    this.hasCandidates = this.#candidates.size > 0;
    this.generation += 1;
  }

  candidateOf({ policy }: LimiterPolicy): LimiterPolicy | undefined {
    return this.#candidates.get(policy.name + CANDIDATE);
  }

  /** Whether a candidate counts this request. */
  hasCandidate({ policy, key, ownLimits }: CheckRequest): boolean {
    if (ownLimits !== undefined) return false;
    const entry = this.find(policy);
    return this.candidateOf(entry) !== undefined && this.overrideOf(entry, key) === undefined;
  }

  /** Returns the key or pattern of the override that applies to a key now. */
  overrideOf(entry: LimiterPolicy, key: string): string | undefined {
    return entry.overrides?.find(key, this.#options.clock.now())?.key;
  }

  /**
   * Returns the coordination of a policy, or the limiter's if the policy has none.
   * @throws TidegateError INVALID_OPTION
   */
  coordinationOf(name: string, options: PolicyOptions): CoordinationName {
    const field = ["policies", name, "coordination"];
    return validateCoordination(field, options?.coordination) ?? this.#options.coordination;
  }

  /**
   * Sets the policy for requests that name none, or an unknown one.
   * @throws TidegateError INVALID_OPTION
   */
  setDefault(name: unknown): void {
    if (name === undefined) return;
    if (typeof name !== "string" || !this.#entries.has(name)) {
      const known = [...this.#entries.keys()].map((one) => JSON.stringify(one)).join(", ");
      throw optionError("defaultPolicy", `the name of a policy (${known})`, name);
    }
    this.#default = name;
  }

  /** Returns the policy with exactly this name, never the default. */
  findEntry(name: string): LimiterPolicy | undefined {
    return this.#entries.get(name);
  }

  /**
   * Returns the policy with this name, or the default.
   * @throws TidegateError UNKNOWN_POLICY, or INVALID_REQUEST if `name` is not a string.
   */
  find(name: string | undefined): LimiterPolicy {
    const entry = this.#entries.get(name as string) ?? this.#entries.get(this.#default as string);
    if (entry === undefined) throw this.#unknown(name);
    if (name !== undefined && typeof name !== "string") throw policyNameError(name);
    return entry;
  }

  /** Returns the limits of a key that `store` counts; undefined for other keys. Without a key, ignores overrides. */
  limitsIn(store: Store, name: string, key?: string): Policy | undefined {
    const entry = this.findEntry(name) ?? this.#candidates.get(name);
    if (entry?.store !== store) return undefined;
    const target = key === undefined ? entry : this.target(entry, key);
    return target.fixed === undefined ? target.policy : undefined;
  }

  /** Returns how a key is decided. For a blocked key, the decision is for this cost. */
  target(entry: LimiterPolicy, key: string, cost = 0): Target {
    if (entry.overrides === undefined) return entry;
    const nowUs = this.#options.clock.now();
    const { overrides, store } = entry;
    const override = overrides.find(key, nowUs);
    if (override === undefined) return entry;
    const msUntil = (instantUs: number) => Math.ceil((instantUs - nowUs) / 1_000);
    const retryIn = () => msUntil(overrides.admitsFrom(key, override, cost));
    if (override.kind === "limits") {
      const { policy } = override;
      const retryMs = couldAdmit(policy, cost) ? Number.POSITIVE_INFINITY : retryIn();
      const laterMs = Number.isFinite(retryMs) ? retryMs : undefined;
      return { fixed: undefined, policy, store, laterMs };
    }
    const { name, shadow } = entry.policy;
    if (override.kind === "unlimited") return { fixed: createUnlimited(name, countedKey(key)) };
    const retryMs = retryIn();
    const leftMs = msUntil(override.untilUs);
    return { fixed: createBlocked(name, countedKey(key), retryMs, leftMs, shadow) };
  }

  /** See Limiter.describe(). */
  describe(
    name: string,
    key: string | undefined,
    ownLimits?: CheckRequest["ownLimits"],
  ): PolicyDescription {
    const named = key === undefined ? this.findEntry(name) : this.find(name);
    if (named === undefined) throw this.#unknown(name);
    const entry = entryFor(named, ownLimits);
    const target: Target = key === undefined ? entry : this.target(entry, key);
    if (target.fixed !== undefined) {
      return { name: entry.policy.name, limits: [], shadow: entry.policy.shadow };
    }
    return this.#describe(target.policy);
  }

  #unknown(name: unknown): TidegateError {
    if (name === undefined) {
      const expected = "named, since the limiter has no defaultPolicy";
      return invalid({ path: ["policy"], expected }, "INVALID_REQUEST");
    }
    if (typeof name !== "string") return policyNameError(name);
    const message = unknownName("policy", name, "this limiter", [...this.#entries.keys()]);
    return new TidegateError("UNKNOWN_POLICY", message, { field: "policy" });
  }
}

function acceptOwnLimits(
  entry: LimiterPolicy,
  options: PolicyOptions,
  region: string,
): LimiterPolicy {
  // Leases and cached denials compare policies by reference.
  const withOwnLimits = memoize((limits: PolicyOptions["limits"]) => {
    return { ...entry, policy: withLimits(entry.policy, "ownLimits", limits, options, region) };
  });
  return { ...entry, withOwnLimits };
}

/**
 * Returns the entry with the `ownLimits` of a request, if it has any.
 * @throws TidegateError INVALID_REQUEST if the policy does not support them; INVALID_OPTION if they are no limits.
 */
export function entryFor(
  entry: LimiterPolicy,
  ownLimits: CheckRequest["ownLimits"],
): LimiterPolicy {
  if (ownLimits === undefined) return entry;
  if (entry.withOwnLimits !== undefined) return entry.withOwnLimits(ownLimits);
  const expected = 'one without permits or coordination "gossip" if the request has ownLimits';
  throw requestError("policy", expected, entry.policy.name);
}

function policyNameError(name: unknown): TidegateError {
  return requestError("policy", "a policy's name", name);
}

/**
 * Checks the name of a coordination. Returns undefined if it is omitted.
 * @throws TidegateError INVALID_OPTION
 */
export function validateCoordination(
  field: FieldName,
  value: unknown,
): CoordinationName | undefined {
  return value === undefined ? undefined : validateWord(field, value, COORDINATIONS);
}

function describe(policy: Policy): PolicyDescription {
  const limits = policy.limits.flatMap((limit, index): LimitDescription[] => {
    const { algorithm, limit: units, windowUs, soft } = limit;
    const name = policy.limitNames[index]!;
    return [
      Object.freeze({ name, algorithm, limit: units, windowMs: Math.ceil(windowUs / 1_000), soft }),
    ];
  });
  return Object.freeze({
    name: policy.name,
    limits: Object.freeze(limits),
    shadow: policy.shadow,
  });
}
