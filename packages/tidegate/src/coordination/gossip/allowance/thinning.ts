// Rule 4. Under a flood, all nodes would spend each refilled unit, run into debt together, and then all pause. So while
// a key is over its limit, each node passes only the fraction supply ÷ demand of its requests.
//
// Example: a bucket of 100 refills at 100/s. Node A gets 200 requests a second, and B 100. B has 22 units left, which
// is less than A has, and 12 above the reserve. The supply for the next second is 100 + 12, and the demand 300. Both
// pass 37 % of their requests: A 75, and B 37.
//
// Source: Global Random Drop, in B. Raghavan et al., "Cloud Control with Distributed Rate Limiting" (SIGCOMM 2007).

import type { Policy } from "../../../policy/policy.ts";
import { slowestRateOf } from "../../../policy/shares/credit-share.ts";
import { decodeDemand } from "../counts/demand.ts";
import { type NodeContext, sharesCount } from "../counts/node-context.ts";
import type { ActiveKey } from "../counts/register.ts";
import { type Availability, isWindow } from "../counts/remote-units.ts";

/**
 * The demand is only an estimate, so the nodes aim at one round's refill above empty. Otherwise the emptiest node would
 * deny most of its turns. The reserve is at most this part of a bucket, which a fast one refills within a round.
 */
const MAX_RESERVE = 0.1;
/** A node with units passes at least this part of the refill, so that a peer's debt cannot stop the whole key. */
const MIN_SUPPLY = 0.5;

interface KeyRequest {
  readonly key: ActiveKey;
  readonly policy: Policy;
  readonly cost: number;
  /** By the steady clock. */
  readonly now: number;
}

/** Returns 0 if a request passes, or else the microseconds after which its retry does. */
export function thinOut(
  context: NodeContext,
  request: KeyRequest,
  available: Availability,
): number {
  const { key, cost, now } = request;
  const ownDemand = key.demand.latest(context.horizonUs);
  const fraction = findFraction(context, request, available, ownDemand);
  key.fraction = fraction;
  // Evenly: 1/3 passes every third request. The start is random, or all nodes would pass theirs at the same moment.
  key.turn = (key.turn ?? context.random.next()) + fraction;
  if (key.turn >= 1 || fraction === 1 || now >= key.retryAt) {
    // A retry that passes before its turn delays the next one.
    key.turn -= 1;
    key.retryAt = Number.POSITIVE_INFINITY;
    return 0;
  }
  const untilTurnUs = (1_000_000 * (1 - key.turn) * cost) / (fraction * ownDemand);
  const waitUs = Math.ceil(Math.min(untilTurnUs, context.overUs));
  key.retryAt = now + waitUs;
  return waitUs;
}

/** Returns supply ÷ demand, at most 1. If only this node gets requests, its count is exact, and all may pass. */
function findFraction(
  context: NodeContext,
  { key, policy, now }: KeyRequest,
  available: Availability,
  ownDemand: number,
): number {
  let { remaining } = available;
  let peerDemand = 0;
  for (const register of key.counted.registers) {
    const { node } = register;
    const demand = decodeDemand(
      register.demand,
      (node.asOf - register.updatedAt) / context.horizonUs,
    );
    if (demand === 0 || node.isObsolete || node.isUnreachable) continue;
    if (!sharesCount(context, policy, node)) continue;
    peerDemand += demand;
    // Buckets can differ after a partition. Go by the emptiest, or the other nodes would take its refill for good.
    for (const [index, limit] of policy.limits.entries()) {
      if (isWindow(limit)) continue;
      const reserve = Math.min(available.refill, MAX_RESERVE * limit.limit);
      remaining = Math.min(remaining, limit.limit - register.usedAt(policy, index, now) - reserve);
    }
  }
  if (peerDemand === 0) return 1;
  const refillPerUs = available.refill / context.intervalUs;
  // A fixed window has no refill, and its last units would go unused without this minimum.
  const minPerUs = policy.limits.some(isWindow) ? slowestRateOf(policy) : 0;
  const supplyPerUs = Math.max(
    refillPerUs + remaining / context.overUs,
    MIN_SUPPLY * refillPerUs,
    minPerUs,
  );
  return Math.min((1_000_000 * supplyPerUs) / (ownDemand + peerDemand), 1);
}
