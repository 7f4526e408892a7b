// Reads the usage of one key. The key has a counter, or part, for each unit of its limits.
//
// A caller often has only the key, and not its plan. So a store keeps the "choice" of the key's last charge beside each
// count: its plan, or the limits that the request brought. If the caller chooses nothing, we read the key under that.
//
// Each store deletes expired counts at another moment, and the choice with them. So a choice applies only while its
// limits, or the policy's own, still have a count. All stores then give the same answer.

import { formatInstant } from "../../algorithms/state/state.ts";
import { omitUndefined } from "../../decisions/optional-fields.ts";
import type { LimitUsage } from "../../decisions/usage.ts";
import type { KeyRequest, KeyUsage, LimitChoice, Limiter } from "../../limiter.ts";
import { inOrderOf, type LimitSet } from "../../policy/limit-set.ts";
import { readChoice } from "../../policy/plans.ts";
import { requestError } from "../../policy/request.ts";
import { isOnCredit } from "../../ports/parts.ts";
import type { CallPart, PartUsage } from "../../ports/store.ts";
import { contextOf } from "../call-context.ts";
import { describePolicy } from "../requests/describe-policy.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import type { PolicyEntry } from "../requests/policy-entry.ts";
import { hasChoice } from "../requests/target.ts";

/** What the store knows about one part. */
interface PartReading extends PartUsage {
  readonly part: CallPart;
  readonly isBlocked: boolean;
}

interface KeyReading {
  /** The one request, under the limits that apply. */
  readonly list: PartList;
  readonly readings: readonly PartReading[];
}

/** See Limiter.usage(). `asked` has one request. */
export async function usageOfKey(asked: PartList): Promise<KeyUsage> {
  const { list, readings } = await readKey(asked);
  const { entry, key, target, parts } = list.requests[0]!;
  if (isOnCredit(parts)) throw onCreditError(entry);

  // If an override blocks the key or makes it unlimited, `fixed` is its decision. Only a block has a limit of 0.
  const { fixed, limits } = target;
  const isUnlimited = fixed !== undefined && fixed.limit > 0;
  const usages = withGranted(
    readings.flatMap((reading) => reading.limits),
    limits,
  );

  const blocked = fixed ? !fixed.allowed : readings.some(({ isBlocked }) => isBlocked);
  const blockEnds = readings.map(({ blockedUntil }) => blockedUntil);
  const blockEndUs = Math.max(target.fixed ? target.blockedUntil : 0, ...blockEnds);
  const hasBlockEnd = blocked && Number.isFinite(blockEndUs);

  return omitUndefined<KeyUsage>({
    policy: entry.name,
    key,
    plan: limits.plan,
    limits: isUnlimited ? [] : inOrderOf(limits, usages),
    blocked,
    blockedUntil: hasBlockEnd ? formatInstant(blockEndUs) : undefined,
    source: readings[0]?.source ?? "local",
  });
}

/**
 * Returns the plan or the limits under which `usage` would read a key, for the service.
 * @throws TidegateError as `usage`.
 */
export async function rememberedChoice(
  limiter: Limiter,
  request: KeyRequest,
): Promise<LimitChoice> {
  const { list } = await readKey(createParts(contextOf(limiter), request, { withFixed: true }));
  const { plan, limits } = list.requests[0]!.request;
  return { plan, limits };
}

/**
 * Reads a key under the choice of its request or, if that has none, under the choice of its last charge. For example,
 * a policy counts requests, and its plan "pro" counts only tokens. For a key of that plan, we read three times:
 *
 * 1. The requests, which are unused and have no stored choice.
 * 2. The other units of the policy. The tokens have the stored choice "pro".
 * 3. The limits of "pro", which are the result.
 */
export async function readKey(list: PartList): Promise<KeyReading> {
  const resolved = list.requests[0]!;
  const readings = await readParts(resolved.parts);
  const asAsked = { list, readings };
  if (hasChoice(resolved.request)) return asAsked;

  const remembered = await readUnderStoredChoice(list, readings);
  if (remembered !== undefined) return remembered;
  if (readings.some(hasCurrentUnits)) return asAsked;

  // The key seems unused. But its plan may count only in units that the policy's own limits lack.
  list.addOtherUnits(resolved);
  const otherParts = list.parts.filter((part) => !resolved.parts.includes(part));
  const otherReadings = await readParts(otherParts);
  return (await readUnderStoredChoice(list, otherReadings)) ?? asAsked;
}

/** Reads the key again, under the first stored choice whose part still has a count. */
async function readUnderStoredChoice(
  asked: PartList,
  earlierReadings: readonly PartReading[],
): Promise<KeyReading | undefined> {
  for (const earlier of earlierReadings) {
    const list = withChoice(asked, earlier.chosen);
    if (list === undefined) continue;

    const readings = await readParts(list.parts);
    const reread = readings.find(({ part }) => part.policy.name === earlier.part.policy.name);

    // Either reading of the part may show the count. After an upgrade, only the count under the policy's own limits
    // may be left.
    const isCurrent = hasAnyCount(earlier) || (reread !== undefined && hasAnyCount(reread));
    if (isCurrent) return { list, readings };
  }
  return undefined;
}

/** Returns undefined if nothing was chosen, or if the choice is no longer valid. */
function withChoice({ context, requests }: PartList, choice: string): PartList | undefined {
  if (choice === "") return undefined;

  try {
    const request = { ...requests[0]!.request, ...readChoice(choice) };
    return createParts(context, request, { withFixed: true });
  } catch {
    // The plan has been removed, or the limits no longer fit the policy.
    return undefined;
  }
}

function readParts(parts: readonly CallPart[]): Promise<PartReading[]> {
  return Promise.all(parts.map(readPart));
}

async function readPart(part: CallPart): Promise<PartReading> {
  const { store, policy, key } = part;
  const { usage, decision } = await store.run({ kind: "usage", part: { policy, key, cost: 0 } });

  // Only a block denies a cost of 0.
  return { ...usage!, part, isBlocked: !decision.allowed };
}

function hasCurrentUnits({ limits }: PartReading): boolean {
  return limits.some(({ used, held }) => used + held > 0);
}

/** Whether the part has current units, or the total of its previous period, which `keepPrevious` keeps. */
function hasAnyCount(reading: PartReading): boolean {
  const hasPreviousTotal = reading.limits.some(({ previous }) => previous);
  return hasCurrentUnits(reading) || hasPreviousTotal;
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
