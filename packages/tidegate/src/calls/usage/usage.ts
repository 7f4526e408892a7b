// Limiter.usage() for one key: how much of each limit it has used, and whether it is blocked. read-key.ts gets the
// counts from the store, and this file puts them into the public form.

import { splitChoice } from "../../algorithms/state/choice.ts";
import { formatInstant } from "../../algorithms/state/state.ts";
import type { ClosedPeriod } from "../../decisions/closed-period.ts";
import { omitUndefined } from "../../decisions/optional-fields.ts";
import type { LimitUsage } from "../../decisions/usage.ts";
import type { KeyRequest, KeyUsage, LimitChoice, Limiter } from "../../limiter.ts";
import { inOrderOf, type LimitSet } from "../../policy/limit-set.ts";
import { requestError } from "../../policy/request.ts";
import { isOnCredit } from "../../ports/parts.ts";
import { contextOf } from "../call-context.ts";
import { describePolicy } from "../requests/describe-policy.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import type { PolicyEntry } from "../requests/policy-entry.ts";
import { hasChoice, type Target } from "../requests/target.ts";
import { collectClosedPeriods } from "./closed-periods.ts";
import { type CounterReading, hasAnyCount, readKey } from "./read-key.ts";

/** @param requested the counters of a single request. */
export async function usageOfKey(requested: PartList): Promise<KeyUsage> {
  const reading = await readKey(requested);
  const { list, counters } = reading;
  const { entry, key, target, parts } = list.firstRequest;
  if (isOnCredit(parts)) throw onCreditError(entry);

  const usages = limitsOf(counters);
  const closedPeriods = await collectClosedPeriods(reading);
  const { blocked, blockedUntil } = describeBlock(target, counters);
  return omitUndefined<KeyUsage>({
    policy: entry.name,
    key,
    plan: target.limits.plan,
    limits: isUnlimited(target) ? [] : inOrderOf(target.limits, withGranted(usages, target.limits)),
    closedPeriods: closedPeriods.length > 0 ? closedPeriods : undefined,
    blocked,
    blockedUntil,
    source: counters[0]?.source ?? "local",
  });
}

/** A key as its last check has left it. */
export interface KeyRecord {
  /** The plan or limits, the grants and the billing day under which `usage` reads the key. */
  readonly choice: LimitChoice;
  /** False if the key has no record, or one with a plan that is gone. The choice is then that of the caller. */
  readonly isKnown: boolean;
  readonly limits: readonly LimitUsage[];
  readonly closedPeriods: readonly ClosedPeriod[];
}

/**
 * Reads a key like `usage`, for the service. It also reads limits on credit, whose counts are estimates.
 * @throws TidegateError as `usage`.
 */
export async function readKeyRecord(limiter: Limiter, request: KeyRequest): Promise<KeyRecord> {
  const requested = createParts(contextOf(limiter), request, { withFixed: true });
  const reading = await readKey(requested);
  const { list, counters } = reading;
  const { plan, limits, grants, billingDay } = list.firstRequest.request;

  return {
    choice: { plan, limits, grants, billingDay },
    isKnown:
      (hasChoice({ plan, limits }) && !hasChoice(request)) ||
      counters.some((counter) => splitChoice(counter.chosen).limits === "" && hasAnyCount(counter)),
    limits: withGranted(limitsOf(counters), list.firstRequest.target.limits),
    closedPeriods: await collectClosedPeriods(reading),
  };
}

/** With flatMap(), reading a key took a tenth longer. */
function limitsOf(counters: readonly CounterReading[]): LimitUsage[] {
  const usages: LimitUsage[] = [];
  for (const { limits } of counters) usages.push(...limits);
  return usages;
}

/** An override that blocks a key or makes it unlimited has a `fixed` decision. Only that of a block has limit 0. */
function isUnlimited({ fixed }: Target): boolean {
  return fixed !== undefined && fixed.limit > 0;
}

/** A key may be blocked by an override, and in the store. The later end counts, and an override may have none. */
function describeBlock(target: Target, counters: readonly CounterReading[]) {
  const blocked = target.fixed
    ? !target.fixed.allowed
    : counters.some(({ isBlocked }) => isBlocked);

  const overrideEndUs = target.fixed ? target.blockedUntil : 0;
  const endUs = Math.max(overrideEndUs, ...counters.map(({ blockedUntil }) => blockedUntil));
  const hasEnd = blocked && Number.isFinite(endUs);
  return { blocked, blockedUntil: hasEnd ? formatInstant(endUs) : undefined };
}

/** Adds to each limit the extra units by which grants have raised it. */
function withGranted(usages: LimitUsage[], { withoutGrants }: LimitSet): LimitUsage[] {
  if (withoutGrants === undefined) return usages;

  const baseLimits = describePolicy(withoutGrants).limits;
  return usages.map((usage) => {
    const base = baseLimits.find(({ name }) => name === usage.name) ?? usage;
    const granted = usage.limit - base.limit;
    return granted > 0 ? { ...usage, granted } : usage;
  });
}

/** Nodes may allow units on credit before they report them, so no store has the exact count. */
function onCreditError({ name, coordination }: PolicyEntry): Error {
  const expected = `a policy that counts every unit, but "${coordination}" allows these limits on credit`;
  const remedy =
    coordination === "gossip"
      ? "use peek for an estimate, or leave maxOvershoot out"
      : 'use peek for an estimate, or coordination "central"; for a quota, pass its plan';
  return requestError("policy", expected, name, remedy);
}
