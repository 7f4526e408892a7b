// How a node decides, although the units of its peers arrive late. There are six rules, and their reasons are in
// docs/design/gossip-protocol.md. This file applies rules 3 to 5 to a request, before the memory store decides it.
//
// 1. Count everything: the store has the whole limit, and the units of all nodes     counts/remote-units.ts
// 2. Pay late units from the refill that a full bucket has lost meanwhile            replication/late-units.ts
// 3. Report early, before the next round, if this node has spent much of a key       this file
// 4. Thin out the requests of a key that is over its limit                           thinning.ts
// 5. With `partition: share`, keep to the share of this side of a partition          counts/partition-share.ts
// 6. With `maxOvershoot`, never report the few units that a key gets on credit       counts/credit.ts

import type { Policy } from "../../../policy/policy.ts";
import { type Availability, createAvailability } from "../counts/availability.ts";
import type { ActiveKey, Share } from "../counts/counted-key.ts";
import { maxCreditOf } from "../counts/credit.ts";
import { groupOf, type NodeContext } from "../counts/node-context.ts";
import { advanceShares } from "../counts/partition-share.ts";
import { resetPassingFraction, thinOut } from "./thinning.ts";

/** The fraction of a key's remaining units that all nodes together may spend before they report. */
const UNREPORTED_FRACTION = 0.5;

/** The wait of a request that gossip does not deny. The store then decides it. */
const NO_WAIT = 0;

export class Allowance {
  readonly #context: NodeContext;
  readonly #reportEarly: (key: ActiveKey) => void;
  /** All requests measure their key into this object, for speed. */
  readonly #buffer = createAvailability();

  constructor(context: NodeContext, reportEarly: (key: ActiveKey) => void) {
    this.#context = context;
    this.#reportEarly = reportEarly;
  }

  /**
   * Adds a request to the demand for its key, the rate of its requests, and finds out whether gossip denies it.
   * After a denial, by gossip or for lack of units, the key counts as over its limit for a while.
   * @returns 0 if the store is to decide the request. Otherwise it is denied, for this many microseconds.
   */
  screen(key: ActiveKey, policy: Policy, cost: number, now: number): number {
    const { store, intervalUs, overLimitUs } = this.#context;
    const available = this.#buffer;
    store.measureAvailability(policy, key.counted, intervalUs, available);

    // The store will deny a cost that is too large. If the key still has units, that request does not count as demand,
    // because it must not thin out the smaller requests that fit.
    const fitsStore = cost <= available.remaining;
    if (!fitsStore && available.remaining > 0) return NO_WAIT;

    key.demand.add(cost);
    // The fraction describes the latest request. `thinOut()` lowers it again if it screens this one.
    resetPassingFraction(key);

    const waitUs = fitsStore ? this.#applyRules(key, policy, cost, now, available) : NO_WAIT;
    if (!fitsStore || waitUs > 0) {
      key.markOverLimit(now + overLimitUs);
    }
    return waitUs;
  }

  /**
   * Applies rules 5, 4 and 3 to a request that the store would allow. Returns NO_WAIT or the wait of a denial.
   * @param available during a partition, rule 5 lowers it to this side's share, to which the other rules then keep.
   */
  #applyRules(
    key: ActiveKey,
    policy: Policy,
    cost: number,
    now: number,
    available: Availability,
  ): number {
    // Rule 5: during a partition, this side has only its share of the key.
    const shares = advanceShares(this.#context, key.counted, policy);
    if (shares !== undefined) {
      const waitUs = this.#waitForShares(shares, policy, cost);
      if (waitUs !== NO_WAIT) return waitUs;
      lowerToShares(available, shares);
    }

    // Rule 4: a key that was denied lately passes only a fraction of its requests.
    if (key.isOverLimit(now)) {
      return thinOut(this.#context, { key, policy, cost, now }, available);
    }

    // Rule 3: the request passes, but the peers may need to know soon.
    if (key.unpublished + cost > this.#maxUnreported(policy, available)) {
      this.#reportEarly(key);
    }
    return NO_WAIT;
  }

  /** Returns 0 if a cost fits this side's share of each limit, or else a wait in microseconds. */
  #waitForShares(shares: readonly Share[], policy: Policy, cost: number): number {
    const { intervalUs, overLimitUs } = this.#context;

    let waitUs = 0;
    for (const [index, share] of shares.entries()) {
      // An unused share allows one request of any cost, as with `onStoreFailure: share`.
      const fullShare = share.fractionOfNodes * policy.limits[index]!.limit;
      const missing = Math.min(cost, fullShare) - share.left;
      if (missing > 0) {
        const untilRefilledUs = (missing * intervalUs) / share.refillPerRound;
        const untilWindowEndsUs = share.until - share.at;
        waitUs = Math.max(waitUs, Math.min(untilRefilledUs, untilWindowEndsUs));
      }
    }

    // The partition may heal at any moment, so the wait is never long.
    return Math.ceil(Math.min(waitUs, overLimitUs));
  }

  /** Returns how many units this node may spend without an early report: 10, if 100 are left and there are 5 nodes. */
  #maxUnreported(policy: Policy, { remaining, refill }: Availability): number {
    const { cluster, intervalUs, horizonUs } = this.#context;

    // Include the refill while a report travels, or a small, fast bucket would report all the time.
    const spendable = remaining + (refill * horizonUs) / intervalUs;
    const ownPart = (UNREPORTED_FRACTION * spendable) / groupOf(policy, cluster).reachable;

    // A policy with credit tolerates that many units, so a key near its limit need not report each request.
    return Math.max(ownPart, maxCreditOf(this.#context, policy));
  }
}

/** Lowers the units that a key has left, and its refill, to the shares of this side of a partition. */
function lowerToShares(available: Availability, shares: readonly Share[]): void {
  // All limits of a policy are divided by the same fraction.
  available.refill *= shares[0]!.fractionOfNodes;
  for (const share of shares) {
    available.remaining = Math.min(available.remaining, share.left);
  }
}
