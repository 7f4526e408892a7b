// The policies of a limiter, by name. Requests look up their limits here, and setPolicy(), overrides and grants edit
// them at run time. An "entry" is a compiled policy with its store; policy-entry.ts shows the forms of a policy.

import { TidegateError } from "../../errors.ts";
import type {
  Cost,
  KeyOverride,
  KeyRequest,
  LimitChoice,
  PolicyDescription,
} from "../../limiter.ts";
import { optionError, unknownName, validateWord } from "../../options/options.ts";
import { invalid } from "../../options/problem.ts";
import { memoize } from "../../platform/memoize.ts";
import { type CompiledPolicy, compilePolicy } from "../../policy/compile-policy.ts";
import { validateCoordination } from "../../policy/coordination-rules.ts";
import { type GrantName, GrantTable } from "../../policy/grants/grant-table.ts";
import type { Grant } from "../../policy/grants/granted-window.ts";
import type { LimitSet } from "../../policy/limit-set.ts";
import { OverrideTable } from "../../policy/overrides/override-table.ts";
import { unmatchedWarning } from "../../policy/overrides/replaced-limits.ts";
import { limitSetsOf } from "../../policy/plans.ts";
import {
  COORDINATIONS,
  type CoordinationName,
  type OverrideOptions,
  type PolicyOptions,
} from "../../policy/policy-options.ts";
import { requestError } from "../../policy/request.ts";
import { findUnevenSplit } from "../../policy/shares/uneven-split.ts";
import type { Clock } from "../../ports/clock.ts";
import type { SharedStore } from "../../ports/shared-store.ts";
import type { PolicyStore } from "../../ports/store.ts";
import type { InternalTelemetry, Warning } from "../../ports/telemetry.ts";
import { describePolicy } from "./describe-policy.ts";
import { createEntry, type PolicyEntry } from "./policy-entry.ts";
import { findTarget, isShadow, type Target } from "./target.ts";

export interface PolicyEntriesOptions {
  /** The coordination of policies that set none. */
  readonly coordination: CoordinationName;
  readonly region: string;
  readonly clock: Clock;
  readonly shared: SharedStore | undefined;
  readonly warn: (warning: Warning, topic?: string) => void;
  readonly telemetry: InternalTelemetry | undefined;
  /** Returns the store of all policies with a coordination. */
  readonly storeOf: (coordination: CoordinationName) => PolicyStore;
}

/** The edits that an application can make. */
export interface PolicyEditor extends Pick<PolicyEntries, "setOverride" | "setGrant" | "delete"> {
  set(name: string, options: PolicyOptions): void;
}

export class PolicyEntries {
  /** The options of each policy as they were written. A policy that was set in its compiled form has none. */
  readonly written = new Map<string, PolicyOptions>();
  readonly grants = new GrantTable();
  /** Called after an edit. If that concerns only one key or pattern, the argument has its "policy:key". */
  onEdit: ((keys?: readonly string[]) => void) | undefined;

  readonly #options: PolicyEntriesOptions;
  readonly #entries = new Map<string, PolicyEntry>();
  readonly #compiled = new Map<string, CompiledPolicy>();
  #defaultName: string | undefined;
  #generation = 0;
  /** A copy decides no requests, so its edits must not reach the stores. */
  #isCopy = false;

  readonly #describe = memoize(describePolicy);
  readonly #warnOfUnmatchedOverride = onceForEach(({ name }: PolicyEntry) => {
    this.#options.warn(unmatchedWarning(name));
  });
  readonly #warnOfUnevenSplit = onceForEach((limits: LimitSet) => {
    const warning = findUnevenSplit(limits);
    if (warning !== undefined) this.#options.warn(warning, limits.base.name);
  });

  constructor(options: PolicyEntriesOptions) {
    this.#options = options;
  }

  /** The wall clock, by which overrides and grants end. */
  get clock(): Clock {
    return this.#options.clock;
  }

  /** Increases whenever the limits of a key may have changed. */
  get generation(): number {
    return this.#generation;
  }

  /**
   * Returns the policy with this name, or else the default.
   * @throws TidegateError UNKNOWN_POLICY, or INVALID_REQUEST if `name` is not a string.
   */
  find(name: string | undefined): PolicyEntry {
    const entry = this.named(name) ?? this.named(this.#defaultName);
    if (entry === undefined) throw this.#unknownPolicyError(name);
    if (name !== undefined && typeof name !== "string") throw policyNameError(name);
    return entry;
  }

  /** Like `find`, without the default. */
  named(name: string | undefined): PolicyEntry | undefined {
    return name === undefined ? undefined : this.#entries.get(name);
  }

  /** Whether an override applies to a key now, or a grant may. */
  isOverridden({ name, overrides }: PolicyEntry, key: string): boolean {
    const hasGrants = this.grants.policies.size > 0 && this.grants.of(name, key).size > 0;
    return hasGrants || (overrides.size > 0 && overrides.appliesTo(key, this.#options.clock));
  }

  /**
   * Returns the limits that decide a request, after its plan, the key's override and its grants.
   * @throws TidegateError INVALID_REQUEST for an unknown plan or invalid limits.
   */
  target(entry: PolicyEntry, request: KeyRequest, cost: Cost = 0): Target {
    const isChosen = hasChoice(request);
    const hasExceptions = entry.overrides.size > 0 || this.grants.policies.has(entry.name);
    if (!isChosen && !hasExceptions) return entry;

    const chosen = isChosen ? entry.choose(request) : entry.limits;
    // Only overrides and grants depend on the time, so other requests save reading the clock.
    const nowUs = hasExceptions ? this.#options.clock.now() : 0;
    const target = findTarget(entry, this.grants, { key: request.key, chosen, cost, nowUs });

    if (target.isUnmatched) this.#warnOfUnmatchedOverride(entry);
    if (chosen.base.partOf !== undefined) this.#warnOfUnevenSplit(target.limits);
    return target;
  }

  /** See Limiter.describe(). */
  describe(name: string, key: string | undefined, choice: LimitChoice = {}): PolicyDescription {
    if (key === undefined) {
      const entry = this.#entries.get(name);
      if (entry === undefined) throw this.#unknownPolicyError(name);
      return this.#describe(hasChoice(choice) ? entry.choose(choice) : entry.limits);
    }

    const entry = this.find(name);
    const { fixed, limits } = this.target(entry, { key, plan: choice.plan, limits: choice.limits });
    if (fixed === undefined) return this.#describe(limits);

    // An override blocks the key or makes it unlimited, so no limit applies.
    return { name: entry.name, limits: [], shadow: isShadow(limits) };
  }

  /**
   * Returns the coordination of a policy, or the limiter's if the policy sets none.
   * @throws TidegateError INVALID_OPTION
   */
  coordinationOf(name: string, options: PolicyOptions): CoordinationName {
    const field = ["policies", name, "coordination"];
    return validateCoordination(field, options?.coordination) ?? this.#options.coordination;
  }

  /** Returns entries with the same policies, and no default. Both share a policy's overrides until one replaces it. */
  copy(): PolicyEntries {
    const copy = new PolicyEntries(this.#options);
    copy.#isCopy = true;
    for (const [name, compiled] of this.#compiled) copy.set(name, compiled);
    for (const [name, options] of this.written) copy.written.set(name, options);
    return copy;
  }

  /**
   * Adds or replaces a policy.
   * @throws TidegateError INVALID_OPTION
   */
  set(name: string, policy: PolicyOptions | CompiledPolicy): void {
    const compiled = isCompiled(policy) ? policy : this.#compile(name, policy);
    if (compiled.limits.base.name !== name) {
      throw optionError("name", "the name of the compiled policy", name);
    }

    const coordination = validateWord("coordination", compiled.coordination, COORDINATIONS);
    const store = this.#options.storeOf(coordination);
    const replaced = this.#entries.get(name);
    const entry = createEntry(compiled, { store, coordination }, replaced);
    if (!this.#isCopy) this.#prepareForRequests(entry, replaced);

    if (!isCompiled(policy)) {
      this.written.set(name, policy);
    } else if (compiled !== this.#compiled.get(name)) {
      this.written.delete(name);
    }
    this.#compiled.set(name, compiled);
    this.#entries.set(name, entry);
    this.#announceEdit();
  }

  /** See Limiter.deletePolicy(). */
  delete(name: string): void {
    if (name === this.#defaultName) {
      throw optionError("name", "a policy other than the defaultPolicy", name);
    }
    const entry = this.#entries.get(name);
    if (entry === undefined) throw this.#unknownPolicyError(name);

    if (!this.#isCopy) entry.store.forget?.(name);
    this.#entries.delete(name);
    this.#compiled.delete(name);
    this.written.delete(name);
    this.#generation += 1;
  }

  /**
   * Sets the policy for requests that name none, or an unknown one.
   * @throws TidegateError INVALID_OPTION
   */
  setDefault(name: string | undefined): void {
    if (name !== undefined && !this.#entries.has(name)) {
      const knownNames = [...this.#entries.keys()].map((known) => JSON.stringify(known));
      throw optionError("defaultPolicy", `the name of a policy (${knownNames.join(", ")})`, name);
    }
    this.#defaultName = name;
  }

  /** See Limiter.setOverride(). */
  setOverride(name: string, key: string, given: readonly KeyOverride[], dryRun: boolean): void {
    const overrides = this.#compiled.get(name)?.overrides;
    if (overrides === undefined) throw this.#unknownPolicyError(name);
    validateOverrideArguments(key, given);

    // Pinning ties an override to the limits that it replaces now, so that it follows them when the policy changes.
    const pinned = given.map((override) =>
      overrides.pin(hasKey(override) ? override : { ...override, key }),
    );
    if (dryRun) {
      overrides.check(key, pinned);
    } else {
      this.setPinned(name, key, pinned);
    }
  }

  /** Sets overrides that OverrideTable.pin() has returned, perhaps under an earlier version of the policy. */
  setPinned(name: string, key: string, pinned: readonly OverrideOptions[]): void {
    const compiled = this.#compiled.get(name)!;
    const { overrides } = compiled;
    const unitsBefore = overrides.units.size;

    overrides.set(key, pinned);
    overrides.dropSomeEnded(this.#options.clock.now());
    this.#announceEdit([`${name}:${key}`]);

    // The entry lists all units, so a new one needs a new entry. Its limits are the same objects, so other keys keep
    // their cached denials.
    if (overrides.units.size > unitsBefore) this.set(name, compiled);
  }

  /** Replaces a grant; undefined deletes it. */
  setGrant(name: GrantName, grant: Grant | undefined): void {
    this.grants.set(name, grant, this.#options.clock.now());
    this.#announceEdit([`${name.policy}:${name.key}`]);
  }

  #compile(name: string, options: PolicyOptions): CompiledPolicy {
    const { region, clock, shared, warn } = this.#options;
    const coordination = this.coordinationOf(name, options);
    const completed = shared ? withStoreDefaults(options, shared, coordination) : options;
    const compiled = compilePolicy(name, completed, { coordination, region });

    // The overrides of setOverride() outlive a new version of their policy.
    const earlier = this.#compiled.get(name);
    if (earlier !== undefined) {
      const unmatched = compiled.overrides.inherit(earlier.overrides, clock.now());
      if (unmatched !== undefined) warn(unmatchedWarning(name, unmatched));
    }
    return compiled;
  }

  #prepareForRequests(entry: PolicyEntry, replaced: PolicyEntry | undefined): void {
    const { name, limits, plans, store } = entry;
    for (const set of limitSetsOf(limits, plans)) this.#warnOfUnevenSplit(set);

    if (replaced?.store !== store) replaced?.store.forget?.(name);
    for (const policy of limits.policies) store.use?.(policy);
    this.#options.telemetry?.policySet?.(name);
  }

  #announceEdit(keys?: readonly string[]): void {
    this.#generation += 1;
    this.onEdit?.(keys);
  }

  #unknownPolicyError(name: unknown): TidegateError {
    if (name === undefined) {
      const expected = "set, because the limiter has no defaultPolicy";
      return invalid({ path: ["policy"], expected }, "INVALID_REQUEST");
    }
    if (typeof name !== "string") return policyNameError(name);

    const message = unknownName("policy", name, "this limiter", [...this.#entries.keys()]);
    return new TidegateError("UNKNOWN_POLICY", message, { field: "policy" });
  }
}

/** If a policy uses the shared store, it gets the store's defaults for the options that it leaves out. */
function withStoreDefaults(
  options: PolicyOptions,
  { defaults }: SharedStore,
  coordination: CoordinationName,
): PolicyOptions {
  if (coordination !== "central" && coordination !== "hybrid") return options;

  const missing = Object.entries(defaults).filter(([option]) => {
    // The default timeout of "hybrid" is longer than that of any store.
    if (option === "timeout" && coordination === "hybrid") return false;
    return Object(options)[option] === undefined;
  });
  return missing.length === 0 ? options : { ...options, ...Object.fromEntries(missing) };
}

function validateOverrideArguments(key: unknown, overrides: readonly unknown[]): void {
  if (typeof key !== "string") throw optionError("key", "a key or a pattern", key);

  for (const override of overrides) {
    if (typeof override !== "object" || override === null) {
      throw optionError("override", 'an object such as { plan: "pro" }, or undefined', override);
    }
  }
}

/** Returns a function that runs `action` only the first time that it gets an object. */
function onceForEach<Key extends object>(action: (key: Key) => void): (key: Key) => void {
  return memoize((key: Key) => {
    action(key);
    return true;
  });
}

function hasChoice({ plan, limits }: LimitChoice): boolean {
  return plan !== undefined || limits !== undefined;
}

function isCompiled(policy: PolicyOptions | CompiledPolicy): policy is CompiledPolicy {
  return policy?.overrides instanceof OverrideTable;
}

function hasKey(override: KeyOverride): override is OverrideOptions {
  return "key" in override && typeof override.key === "string";
}

function policyNameError(name: unknown): TidegateError {
  return requestError("policy", "a policy's name", name);
}
