// Reads the usage of a key. If the request chooses no plan or limits, those of the key's last charge apply.
//
// A store keeps that choice beside the counts, and each store deletes expired counts at another moment. So a choice
// applies only while its limits, or the policy's own, have units in use. All stores then give the same answer.

import { formatInstant } from "../../algorithms/state/state.ts";
import type { KeyRequest, KeyUsage, LimitChoice, Limiter } from "../../limiter.ts";
import { inOrderOf } from "../../policy/limit-set.ts";
import { readChoice } from "../../policy/plans.ts";
import { requestError } from "../../policy/request.ts";
import { isOnCredit } from "../../ports/parts.ts";
import type { CallPart, PartUsage } from "../../ports/store.ts";
import { contextOf } from "../call-context.ts";
import { describePolicy } from "../requests/describe-policy.ts";
import { createParts, type PartList } from "../requests/parts.ts";

interface PartReading extends PartUsage {
  readonly part: CallPart;
  readonly isBlocked: boolean;
}

/** A list of one request, with the usage of its parts. */
interface KeyReading {
  readonly list: PartList;
  readonly readings: readonly PartReading[];
}

export async function usageOfKey(asked: PartList): Promise<KeyUsage> {
  const { list, readings } = await readKey(asked);
  const { entry, key, target, parts } = list.requests[0]!;
  if (isOnCredit(parts)) {
    const expected = `a policy that counts every unit, but "${entry.coordination}" allows these limits on credit`;
    const remedy =
      entry.coordination === "gossip"
        ? "use peek for an estimate, or leave maxOvershoot out"
        : 'use peek for an estimate, or coordination "central"; for a quota, pass its plan';
    throw requestError("policy", expected, entry.name, remedy);
  }
  const { fixed, limits } = target;
  const withoutGrants = limits.withoutGrants && describePolicy(limits.withoutGrants).limits;
  const usages = readings
    .flatMap((reading) => reading.limits)
    .map((usage) => {
      const base = withoutGrants?.find(({ name }) => name === usage.name) ?? usage;
      return usage.limit > base.limit ? { ...usage, granted: usage.limit - base.limit } : usage;
    });
  const blocked = fixed ? !fixed.allowed : readings.some(({ isBlocked }) => isBlocked);
  const until = Math.max(
    target.blockedUntil ?? 0,
    ...readings.map(({ blockedUntil }) => blockedUntil),
  );
  return {
    policy: entry.name,
    key,
    ...(limits.plan !== undefined && { plan: limits.plan }),
    limits: fixed?.limit ? [] : inOrderOf(limits, usages),
    blocked,
    ...(blocked && Number.isFinite(until) && { blockedUntil: formatInstant(until) }),
    source: readings[0]?.source ?? "local",
  };
}

/**
 * Returns the plan or the limits under which `usage` would read a key, for the service's `explain`.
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

export async function readKey(list: PartList): Promise<KeyReading> {
  const resolved = list.requests[0]!;
  const { request } = resolved;
  const readings = await readParts(resolved.parts);
  const asAsked = { list, readings };
  if (request.plan !== undefined || request.limits !== undefined) return asAsked;

  const remembered = await readUnderChoice(list, readings);
  if (remembered !== undefined) return remembered;
  if (readings.some(isInUse)) return asAsked;

  // A plan may count only in units that the policy's own limits lack.
  list.addOtherUnits(resolved);
  const others = await readParts(list.parts.slice(readings.length));
  return (await readUnderChoice(list, others)) ?? asAsked;
}

/** Reads the key again, under the first choice whose part still has a count. */
async function readUnderChoice(
  asked: PartList,
  found: readonly PartReading[],
): Promise<KeyReading | undefined> {
  for (const first of found) {
    const { part, chosen } = first;
    const list = chosen === "" ? undefined : withChoice(asked, chosen);
    if (list === undefined) continue;
    const readings = await readParts(list.parts);
    const same = readings.find((reading) => reading.part.policy.name === part.policy.name);
    // After an upgrade, only the count of the policy's own limits may be left.
    if (hasCount(first) || (same && hasCount(same))) return { list, readings };
  }
  return undefined;
}

/** Returns undefined if the plan no longer exists, or the limits no longer fit the policy. */
function withChoice({ context, requests }: PartList, choice: string): PartList | undefined {
  try {
    return createParts(
      context,
      { ...requests[0]!.request, ...readChoice(choice) },
      { withFixed: true },
    );
  } catch {
    return undefined;
  }
}

function readParts(parts: readonly CallPart[]): Promise<PartReading[]> {
  const read = async (part: CallPart) => {
    const { store, policy, key } = part;
    const { usage, decision } = await store.run({ kind: "usage", part: { policy, key, cost: 0 } });
    return { ...usage!, part, isBlocked: !decision.allowed };
  };
  return Promise.all(parts.map(read));
}

function isInUse({ limits }: PartReading): boolean {
  return limits.some(({ used, held }) => used + held > 0);
}

function hasCount(reading: PartReading): boolean {
  return isInUse(reading) || reading.limits.some(({ previous }) => previous);
}
