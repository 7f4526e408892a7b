// The policies of a limiter, by name. A policy goes through three forms:
//
//   PolicyOptions     as the application has written it
//   CompiledPolicy    checked: a LimitSet for its own limits and for each plan, and its overrides
//   LimiterPolicy     the "entry": the same with its store, ready for requests
//
// A store sees none of these. It gets a Policy: the limits of one LimitSet that have the same unit.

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
import { createChooser, limitSetsOf, type Plans } from "../../policy/plans.ts";
import type { Policy } from "../../policy/policy.ts";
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
import { findTarget, isShadow, type Target } from "./target.ts";

/** A policy with its overrides and its store. It is also the target of requests that have its own limits. */
export interface LimiterPolicy extends Target {
  readonly name: string;
  readonly coordination: CoordinationName;
  /** The limits of a request without a choice or an override, if they have no suffix or permits. */
  readonly direct: Policy | undefined;
  readonly overrides: OverrideTable;
  readonly store: PolicyStore;
  /** For each suffix of the policy, its plans and its overrides, now or earlier: limits that have it. */
  readonly units: ReadonlyMap<string, Policy>;
  readonly plans: Plans;
  /** @throws TidegateError INVALID_REQUEST */
  readonly choose: (choice: LimitChoice) => LimitSet;
}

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

export interface PolicyEditor extends Pick<PolicyEntries, "setOverride" | "setGrant" | "delete"> {
  set(name: string, options: PolicyOptions): void;
}

export class PolicyEntries {
  /** The options of each policy that was not compiled by its caller. */
  readonly written = new Map<string, PolicyOptions>();
  readonly grants = new GrantTable();
  readonly #entries = new Map<string, LimiterPolicy>();
  readonly #compiled = new Map<string, CompiledPolicy>();
  readonly #options: PolicyEntriesOptions;
  readonly #describe = memoize(describePolicy);
  readonly #warnOfUnmatched = memoize(({ name }: LimiterPolicy) => {
    this.#options.warn(unmatchedWarning(name));
    return true;
  });
  readonly #warnOfSplit = memoize((limits: LimitSet) => {
    const warning = findUnevenSplit(limits);
    if (warning !== undefined) this.#options.warn(warning, limits.base.name);
    return true;
  });
  /** Increases whenever the limits of a key may have changed. */
  generation = 0;
  /** Called after an edit, with "policy:key" if it concerns one key or pattern. */
  onEdit: ((names?: readonly string[]) => void) | undefined;
  #default: string | undefined;
  /** A copy decides no request, so the stores need not prepare for its policies. */
  #isCopy = false;

  constructor(options: PolicyEntriesOptions) {
    this.#options = options;
  }

  /** Returns entries with the same policies, and no default. Both share a policy's overrides until one replaces it. */
  copy(): PolicyEntries {
    const copy = new PolicyEntries(this.#options);
    copy.#isCopy = true;
    for (const [name, compiled] of this.#compiled) copy.set(name, compiled);
    for (const [name, options] of this.written) copy.written.set(name, options);
    return copy;
  }

  /** The wall clock. */
  get clock(): Clock {
    return this.#options.clock;
  }

  /**
   * Adds or replaces a policy.
   * @throws TidegateError INVALID_OPTION
   */
  set(name: string, options: PolicyOptions | CompiledPolicy): void {
    const compiled = isCompiled(options) ? options : this.#compile(name, options);
    if (compiled.limits.base.name !== name)
      throw optionError("name", "the name of the compiled policy", name);
    const coordination = validateWord("coordination", compiled.coordination, COORDINATIONS);
    const store = this.#options.storeOf(coordination);
    const before = this.#entries.get(name);
    const entry = createEntry(compiled, { store, coordination }, before);
    if (!this.#isCopy) this.#prepare(entry, before);
    if (!isCompiled(options)) this.written.set(name, options);
    else if (compiled !== this.#compiled.get(name)) this.written.delete(name);
    this.#compiled.set(name, compiled);
    this.#entries.set(name, entry);
    this.generation += 1;
    this.onEdit?.();
  }

  /** Prepares the store and the metrics for the requests of a new entry. */
  #prepare({ name, limits, plans, store }: LimiterPolicy, before: LimiterPolicy | undefined): void {
    for (const set of limitSetsOf(limits, plans)) this.#warnOfSplit(set);
    if (before?.store !== store) before?.store.forget?.(name);
    for (const policy of limits.policies) store.use?.(policy);
    this.#options.telemetry?.policySet?.(name);
  }

  #compile(name: string, options: PolicyOptions): CompiledPolicy {
    const { region, clock, shared } = this.#options;
    const coordination = this.coordinationOf(name, options);
    const usesStore = coordination === "central" || coordination === "hybrid";
    const completed = usesStore && shared ? withDefaults(options, shared, coordination) : options;
    const compiled = compilePolicy(name, completed, { coordination, region });
    const earlier = this.#compiled.get(name);
    const lost = earlier && compiled.overrides.inherit(earlier.overrides, clock.now());
    if (lost !== undefined) this.#options.warn(unmatchedWarning(name, lost));
    return compiled;
  }

  /** See Limiter.setOverride(). */
  setOverride(name: string, key: string, given: readonly KeyOverride[], dryRun: boolean): void {
    const compiled = this.#compiled.get(name);
    if (compiled === undefined) throw this.#unknown(name);
    if (typeof key !== "string") throw optionError("key", "a key or a pattern", key);
    for (const override of given) {
      if (typeof override !== "object" || override === null)
        throw optionError("override", 'an object such as { plan: "pro" }, or undefined', override);
    }
    const { overrides } = compiled;
    const list = given.map((override) =>
      overrides.pin(hasKey(override) ? override : { ...override, key }),
    );
    if (dryRun) overrides.check(key, list);
    else this.setPinned(name, key, list);
  }

  /** Sets overrides that OverrideTable.pin() has returned, perhaps under an earlier version of the policy. */
  setPinned(name: string, key: string, list: readonly OverrideOptions[]): void {
    const compiled = this.#compiled.get(name)!;
    const { overrides } = compiled;
    const units = overrides.units.size;
    overrides.set(key, list);
    overrides.dropSomeEnded(this.#options.clock.now());
    this.generation += 1;
    this.onEdit?.([`${name}:${key}`]);
    // The entry lists the units. The limits stay the same objects, so other keys keep their cached denials.
    if (overrides.units.size > units) this.set(name, compiled);
  }

  /** Replaces a grant; undefined deletes it. */
  setGrant(name: GrantName, grant: Grant | undefined): void {
    this.grants.set(name, grant, this.#options.clock.now());
    this.generation += 1;
    this.onEdit?.([`${name.policy}:${name.key}`]);
  }

  /** Whether an override applies to a key now, or a grant may. */
  isOverridden({ name, overrides }: LimiterPolicy, key: string): boolean {
    if (this.grants.policies.size > 0 && this.grants.of(name, key).size > 0) return true;
    return overrides.size > 0 && overrides.appliesTo(key, this.#options.clock);
  }

  /** See Limiter.deletePolicy(). */
  delete(name: string): void {
    if (name === this.#default)
      throw optionError("name", "a policy other than the defaultPolicy", name);
    if (!this.#isCopy) this.#entries.get(name)?.store.forget?.(name);
    if (!this.#entries.delete(name)) throw this.#unknown(name);
    this.#compiled.delete(name);
    this.written.delete(name);
    this.generation += 1;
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
    if (name !== undefined && (typeof name !== "string" || !this.#entries.has(name))) {
      const known = [...this.#entries.keys()]
        .map((policyName) => JSON.stringify(policyName))
        .join(", ");
      throw optionError("defaultPolicy", `the name of a policy (${known})`, name);
    }
    this.#default = name;
  }

  /** Like `find`, without the default. */
  named(name: string | undefined): LimiterPolicy | undefined {
    return name === undefined ? undefined : this.#entries.get(name);
  }

  /**
   * Returns the policy with this name, or the default.
   * @throws TidegateError UNKNOWN_POLICY, or INVALID_REQUEST if `name` is not a string.
   */
  find(name: string | undefined): LimiterPolicy {
    const entry = this.named(name) ?? this.named(this.#default);
    if (entry === undefined) throw this.#unknown(name);
    if (name !== undefined && typeof name !== "string") throw policyNameError(name);
    return entry;
  }

  /**
   * Returns how a request is decided.
   * @throws TidegateError INVALID_REQUEST for an unknown plan or invalid limits.
   */
  target(entry: LimiterPolicy, request: KeyRequest, cost: Cost = 0): Target {
    const isChosen = request.plan !== undefined || request.limits !== undefined;
    const hasExceptions = entry.overrides.size > 0 || this.grants.policies.has(entry.name);
    if (!isChosen && !hasExceptions) return entry;
    const chosen = isChosen ? entry.choose(request) : entry.limits;
    const nowUs = hasExceptions ? this.#options.clock.now() : 0;
    const target = findTarget(entry, this.grants, { key: request.key, chosen, cost, nowUs });
    if (target.isUnmatched) this.#warnOfUnmatched(entry);
    if (chosen.base.partOf !== undefined) this.#warnOfSplit(target.limits);
    return target;
  }

  /** See Limiter.describe(). */
  describe(name: string, key: string | undefined, choice: LimitChoice = {}): PolicyDescription {
    const entry = key === undefined ? this.#entries.get(name) : this.find(name);
    if (entry === undefined) throw this.#unknown(name);
    const { plan, limits: ownLimits } = choice;
    if (key === undefined)
      return this.#describe(
        plan === undefined && ownLimits === undefined ? entry.limits : entry.choose(choice),
      );
    const { fixed, limits } = this.target(entry, { key, plan, limits: ownLimits });
    if (fixed === undefined) return this.#describe(limits);
    return { name: entry.name, limits: [], shadow: isShadow(limits) };
  }

  #unknown(name: unknown): TidegateError {
    if (name === undefined) {
      const expected = "set, because the limiter has no defaultPolicy";
      return invalid({ path: ["policy"], expected }, "INVALID_REQUEST");
    }
    if (typeof name !== "string") return policyNameError(name);
    const message = unknownName("policy", name, "this limiter", [...this.#entries.keys()]);
    return new TidegateError("UNKNOWN_POLICY", message, { field: "policy" });
  }
}

function withDefaults(
  options: PolicyOptions,
  { defaults }: SharedStore,
  coordination: CoordinationName,
): PolicyOptions {
  const unset = Object.entries(defaults).filter(
    // Credit has a longer default timeout than any store.
    ([name]) =>
      Object(options)[name] === undefined && !(name === "timeout" && coordination === "hybrid"),
  );
  return unset.length === 0 ? options : { ...options, ...Object.fromEntries(unset) };
}

function isCompiled(options: PolicyOptions | CompiledPolicy): options is CompiledPolicy {
  return options?.overrides instanceof OverrideTable;
}

function hasKey(override: KeyOverride): override is OverrideOptions {
  return "key" in override && typeof override.key === "string";
}

/** @param before the entry that it replaces. Keys may still have counts of its units. */
function createEntry(
  { limits, plans, overrides, rejectChoice }: CompiledPolicy,
  { store, coordination }: Pick<LimiterPolicy, "store" | "coordination">,
  before: LimiterPolicy | undefined,
): LimiterPolicy {
  const choose = rejectChoice ?? createChooser(limits, plans);
  const units = firstBySuffix([
    ...limitSetsOf(limits, plans).flatMap(({ policies }) => policies),
    ...overrides.units.values(),
    ...(before?.store === store ? before.units.values() : []),
  ]);
  const isDirect =
    limits.policies.length === 1 &&
    limits.policies.every(
      (policy) =>
        policy.suffix === "" && !policy.hasPermits && (policy.blockUs === 0 || units.size === 1),
    );
  const direct = isDirect ? limits.policies[0] : undefined;
  const { name } = limits.base;
  return {
    limits,
    fixed: undefined,
    override: undefined,
    laterMs: undefined,
    name,
    direct,
    overrides,
    store,
    coordination,
    units,
    plans,
    choose,
  };
}

function firstBySuffix(policies: readonly Policy[]) {
  const units = new Map<string, Policy>();
  for (const policy of policies) if (!units.has(policy.suffix)) units.set(policy.suffix, policy);
  return units;
}

function policyNameError(name: unknown): TidegateError {
  return requestError("policy", "a policy's name", name);
}
