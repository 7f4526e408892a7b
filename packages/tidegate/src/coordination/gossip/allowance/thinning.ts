// Under a flood, all nodes would spend each refilled unit, run into debt together, and then all pause. So while a key
// is over its limit, each node thins out its requests: it passes only the fraction supply ÷ demand of them. This is
// rule 4 of docs/design/gossip-protocol.md.
//
// Example: a bucket of 100 refills at 100/s. Node A gets 200 requests a second, and B 100. B has 22 units left, which
// is less than A has, and 12 above the reserve. So A finds a supply of 100 + 12 for the next second, and a demand of
// 300. It passes 37 % of its requests, or 75 a second.
//
// Source: Global Random Drop, in B. Raghavan et al., "Cloud Control with Distributed Rate Limiting" (SIGCOMM 2007).

import { SECOND_US } from "../../../platform/time-units.ts";
import type { Policy } from "../../../policy/policy.ts";
import { slowestRateOf } from "../../../policy/shares/credit-share.ts";
import { type Availability, isWindow } from "../counts/availability.ts";
import type { ActiveKey, Register } from "../counts/counted-key.ts";
import { decodeDemand } from "../counts/demand.ts";
import { type NodeContext, sharesCount } from "../counts/node-context.ts";

/**
 * The demand is only an estimate, so the nodes aim at a reserve of one round's refill above empty. Otherwise the
 * emptiest node would miss most of its turns. The reserve is at most this fraction of a bucket.
 */
const MAX_RESERVE_FRACTION = 0.1;

/** A node with units passes at least this fraction of the refill, so that a peer's debt cannot stop the whole key. */
const MIN_REFILL_FRACTION = 0.5;

const NO_RETRY = Number.POSITIVE_INFINITY;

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
  const ownPerSecond = key.demand.latest(context.horizonUs);
  const fraction = findPassingFraction(context, request, available, ownPerSecond);

  // Requests pass evenly: at 1/3, every third one. The start is random, or all nodes would pass theirs at once.
  key.thinning ??= { fraction, turn: context.random.next(), retryAt: NO_RETRY };
  const { thinning } = key;
  thinning.fraction = fraction;
  thinning.turn += fraction;

  const isPromisedRetry = now >= thinning.retryAt;
  if (thinning.turn >= 1 || fraction === 1 || isPromisedRetry) {
    // If the request passes before its turn, `turn` drops below 0, which delays the next one.
    thinning.turn -= 1;
    thinning.retryAt = NO_RETRY;
    return 0;
  }

  // At 10 passing units a second, half a turn for a cost of 1 takes 50 ms.
  const passingPerSecond = fraction * ownPerSecond;
  const untilTurnUs = (SECOND_US * (1 - thinning.turn) * cost) / passingPerSecond;
  const waitUs = Math.ceil(Math.min(untilTurnUs, context.overLimitUs));
  thinning.retryAt = now + waitUs;
  return waitUs;
}

/** Records that all requests of a key pass, until the next `thinOut()`. */
export function resetPassingFraction({ thinning }: ActiveKey): void {
  if (thinning !== undefined) thinning.fraction = 1;
}

/** Returns the fraction of a key's requests that passed when its last request was screened. */
export function passingFractionOf({ thinning }: ActiveKey): number {
  return thinning?.fraction ?? 1;
}

/** Returns supply ÷ demand, at most 1. */
function findPassingFraction(
  context: NodeContext,
  request: KeyRequest,
  available: Availability,
  ownPerSecond: number,
): number {
  const { key, policy } = request;
  let peersPerSecond = 0;
  let { remaining } = available;

  // A register is the last report of a node about this key.
  for (const register of key.counted.registers) {
    const demand = competingDemand(context, policy, register);
    if (demand === 0) continue;

    peersPerSecond += demand;
    // Buckets can differ after a partition. Go by the emptiest, or the other nodes would take its refill for good.
    remaining = Math.min(remaining, remainingOnPeer(register, request, available.refill));
  }

  // If only this node gets requests, its count is exact, and the store can decide them all.
  if (peersPerSecond === 0) return 1;

  const supply = supplyPerSecond(context, policy, available.refill, remaining);
  return Math.min(supply / (ownPerSecond + peersPerSecond), 1);
}

/** Returns the units per second that all nodes together may pass: the refill, and a part of the remaining units. */
function supplyPerSecond(
  { intervalUs, overLimitUs }: NodeContext,
  policy: Policy,
  refillPerRound: number,
  remaining: number,
): number {
  const refillPerUs = refillPerRound / intervalUs;
  // The remaining units are spread over the time for which the key counts as over its limit: 1 s in the example.
  const remainingPerUs = remaining / overLimitUs;

  // A fixed window has no refill, and its last units would go unused without a minimum.
  const windowRatePerUs = policy.limits.some(isWindow) ? slowestRateOf(policy) : 0;
  const minPerUs = Math.max(MIN_REFILL_FRACTION * refillPerUs, windowRatePerUs);
  return SECOND_US * Math.max(refillPerUs + remainingPerUs, minPerUs);
}

/** Returns the units per second that a peer is asked for; 0 if it is gone, or does not share our count. */
function competingDemand(context: NodeContext, policy: Policy, register: Register): number {
  const { node } = register;
  if (node.liveness.isObsolete || node.liveness.isUnreachable) return 0;
  if (!sharesCount(context, policy, node)) return 0;

  return decodeDemand(register.demand, (node.asOf - register.updatedAt) / context.horizonUs);
}

/** Returns the units that a peer's emptiest bucket has above its reserve; Infinity if the policy has no bucket. */
function remainingOnPeer(
  register: Register,
  { policy, now }: KeyRequest,
  refillPerRound: number,
): number {
  let remaining = Number.POSITIVE_INFINITY;
  for (let index = 0; index < policy.limits.length; index += 1) {
    const limit = policy.limits[index]!;
    if (isWindow(limit)) continue;

    const reserve = Math.min(refillPerRound, MAX_RESERVE_FRACTION * limit.limit);
    remaining = Math.min(remaining, limit.limit - register.usedAt(policy, index, now) - reserve);
  }
  return remaining;
}
