// Checks a policy against the rules of its coordination. Limiters, configuration files and scenarios all use it.

import { DEFINITIONS, hasTrait } from "../algorithms/algorithms.ts";
import type { FieldPath } from "../errors.ts";
import { joinWords, optionError, validateWord } from "../options/options.ts";
import { type FieldName, invalid, pathOf } from "../options/problem.ts";
import { createLimitSet, type LimitSet } from "./limit-set.ts";
import { OverrideTable } from "./override-table.ts";
import { compileOverride } from "./overrides.ts";
import { createPlans, type Plans } from "./plans.ts";
import { CANDIDATE, readLimits } from "./policy.ts";
import {
  COORDINATIONS,
  type CoordinationName,
  POLICY_OPTIONS,
  type PolicyOptions,
  readBase,
} from "./policy-options.ts";
import { isQuota, validateThresholds } from "./thresholds.ts";

/** A policy as a node applies it. */
export interface CompiledPolicy {
  /** The limits of a request without a plan or an override. */
  readonly limits: LimitSet;
  readonly plans: Plans;
  readonly overrides: OverrideTable;
  readonly coordination: CoordinationName | undefined;
  readonly candidate: LimitSet | undefined;
}

/**
 * Checks a policy for a node in `region`, without the rules of a coordination. Only its overrides are held to these.
 * @throws TidegateError INVALID_OPTION
 */
export function readPolicy(
  name: string,
  options: PolicyOptions,
  region: string,
  coordination?: CoordinationName,
): CompiledPolicy {
  const path = (option: string) => ["policies", name, option];
  const base = readBase(name, options, region);
  if (options.limits === undefined && options.plans !== undefined) {
    const remedy = "they apply to requests without a plan, so repeat your smallest plan there";
    throw optionError(path("limits"), "set beside plans", undefined, remedy);
  }
  const origin = { base, count: name, plan: undefined, choice: "" };
  const limits = createLimitSet(
    origin,
    readLimits(name, path("limits"), options.limits, options.limits),
  );
  const plans = createPlans(limits, options.plans);
  const quotas = [limits, ...[...plans.values()].map(({ assigned }) => assigned)].flatMap((set) =>
    set.names.filter((_, index) => isQuota(set.limits[index]!)),
  );
  validateThresholds(base, quotas);
  const overrides = new OverrideTable(name, (field, override) => {
    const compiled = compileOverride(field, override, limits, plans);
    if (coordination === "gossip" && override.limits !== undefined)
      requireLeasable(compiled.limits, coordination, pathOf(field, "limits"));
    return compiled;
  });
  if (options.overrides !== undefined) overrides.fill(options.overrides);
  const tried = {
    ...origin,
    base: { ...base, settings: { ...options, shadow: false, thresholds: {} } },
    count: name + CANDIDATE,
  };
  const candidate =
    options.candidate === undefined
      ? undefined
      : createLimitSet(
          tried,
          readLimits(name, path("candidate"), options.candidate, options.candidate),
        );
  return { limits, plans, overrides, candidate, coordination };
}

/**
 * Like readPolicy(), and checks the rules of the coordination.
 * @throws TidegateError INVALID_OPTION
 */
export function compilePolicy(
  name: string,
  options: PolicyOptions,
  { coordination, region }: { readonly coordination: CoordinationName; readonly region: string },
): CompiledPolicy {
  const path = (...inner: FieldPath) => ["policies", name, ...inner];
  validateWord(path("coordination"), coordination, COORDINATIONS);
  const compiled = readPolicy(name, options, region, coordination);
  const { limits, plans, candidate } = compiled;
  refuseUnused(name, options);
  refuseOthers(name, options, coordination);
  if (coordination === "hybrid" || coordination === "gossip") {
    requireLeasable(limits, coordination, path("limits"));
    if (candidate) requireLeasable(candidate, coordination, path("candidate"));
  }
  // With "hybrid", the store decides the keys of such a plan or override. Gossip has no store.
  if (coordination === "gossip") {
    for (const [plan, { assigned }] of plans)
      requireLeasable(assigned, coordination, path("plans", plan));
  }
  return compiled;
}

/** Rejects options that only other coordinations support, instead of ignoring them. */
function refuseOthers(name: string, options: PolicyOptions, coordination: CoordinationName): void {
  if (coordination === "local" && options.regions !== undefined) {
    const expected = 'left out for coordination "local", which gives each node the whole limit';
    throw optionError(["policies", name, "regions"], expected, options.regions);
  }
  for (const [option, owners] of Object.entries(POLICY_OPTIONS)) {
    const value = options[option as keyof PolicyOptions];
    if (value === undefined || owners.includes(coordination)) continue;
    const names = owners.map((owner) => `"${owner}"`).join(" and ");
    const expected = `left out: it applies to coordination ${names}, not to "${coordination}"`;
    throw optionError(["policies", name, option], expected, value);
  }
}

/**
 * Rejects store options if the policy itself sets a coordination without a store. If it inherits the coordination from
 * the limiter, they are accepted, so that the same policies can be tried in memory.
 */
function refuseUnused(name: string, options: PolicyOptions): void {
  const { coordination } = options;
  if (coordination !== "local" && coordination !== "gossip") return;
  for (const option of ["deadline", "onStoreFailure"] as const) {
    if (options[option] === undefined) continue;
    const expected = `left out for coordination "${coordination}", which uses no store`;
    throw optionError(["policies", name, option], expected, options[option]);
  }
}

/** @throws TidegateError INVALID_OPTION if a limit needs a store for every decision. */
function requireLeasable(
  { policies }: LimitSet,
  coordination: CoordinationName,
  field: FieldName,
): void {
  // With "hybrid", the store decides a fair share.
  const limits = policies.find(
    ({ leasable, isAdaptive, fairShare }) =>
      !leasable && !isAdaptive && !(fairShare && coordination === "hybrid"),
  )?.limits;
  if (limits === undefined) return;
  const other = limits.find((limit) => limit.soft || !hasTrait([limit], "leasable"));
  const names = Object.keys(DEFINITIONS).filter((algorithm) =>
    hasTrait([{ algorithm }], "leasable"),
  );
  const kind = other?.soft === true ? "a soft limit" : `a ${other?.algorithm} limit`;
  throw invalid({
    path: pathOf(field),
    expected: `${joinWords(names)} limits, and not soft, for coordination "${coordination}"`,
    got: kind,
    remedy: 'use coordination "central" for it',
  });
}
