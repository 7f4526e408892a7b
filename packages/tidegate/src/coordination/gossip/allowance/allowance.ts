// How a node decides, although it sees the units of its peers only later. docs/gossip-rules.md has the reasons.
//
// 1. Count everything: the store has the whole limit, and the units of all nodes     counts/remote-units.ts
// 2. Pay late units from the refill that a full bucket has lost meanwhile            replication/late-units.ts
// 3. Report early if this node has spent much of a key                               this file
// 4. Thin out the requests of a key that is over its limit                           thinning.ts
// 5. With `partition: share`, keep to the share of this side                         counts/partition-share.ts
// 6. With `maxOvershoot`, never report the few units that a key gets on credit       counts/credit.ts

import type { Policy } from "../../../policy/policy.ts";
import { maxCreditOf } from "../counts/credit.ts";
import { groupOf, type NodeContext } from "../counts/node-context.ts";
import { advanceShares } from "../counts/partition-share.ts";
import type { ActiveKey } from "../counts/register.ts";
import { createAvailability } from "../counts/remote-units.ts";
import { thinOut } from "./thinning.ts";

/** The part of a key's units that all nodes together may spend before they report. */
const UNREPORTED_PART = 0.5;

export class Allowance {
  readonly #context: NodeContext;
  readonly #reportEarly: (key: ActiveKey) => void;
  readonly #available = createAvailability();

  constructor(context: NodeContext, reportEarly: (key: ActiveKey) => void) {
    this.#context = context;
    this.#reportEarly = reportEarly;
  }

  /** Returns 0 if the store decides a request. Otherwise it is denied, for this many microseconds. */
  waitFor(key: ActiveKey, policy: Policy, cost: number, now: number): number {
    const context = this.#context;
    const available = this.#available;
    context.store.measureAvailability(policy, key.counted, context.intervalUs, available);
    const fitsStore = cost <= available.remaining;
    // A cost that is too large for the units left must not thin out the smaller requests that fit.
    if (!fitsStore && available.remaining > 0) return 0;
    key.demand.requested += cost;
    key.fraction = 1;
    let waitUs = fitsStore ? this.#keepToShare(key, policy, cost) : 0;
    if (fitsStore && waitUs === 0) {
      if (now < key.overUntil) waitUs = thinOut(context, { key, policy, cost, now }, available);
      else if (key.unpublished + cost > this.#maxUnreported(policy)) this.#reportEarly(key);
    }
    if (!fitsStore || waitUs > 0) key.overUntil = now + context.overUs;
    return waitUs;
  }

  /** Lowers `#available` to the share of this side. Returns 0 if that has the cost, or else a wait. */
  #keepToShare(key: ActiveKey, policy: Policy, cost: number): number {
    const shares = advanceShares(this.#context, key.counted, policy);
    if (shares === undefined) return 0;
    const { intervalUs, overUs } = this.#context;
    const available = this.#available;
    available.refill *= shares[0]!.part;
    let waitUs = 0;
    for (const [index, { part, left, refill, at, until }] of shares.entries()) {
      available.remaining = Math.min(available.remaining, left);
      // An unused share allows one request of any cost, as with `onStoreFailure: share`.
      const missing = Math.min(cost, part * policy.limits[index]!.limit) - left;
      if (missing > 0)
        waitUs = Math.max(waitUs, Math.min((missing * intervalUs) / refill, until - at));
    }
    // The partition may heal at any moment, so the wait is never long.
    return Math.ceil(Math.min(waitUs, overUs));
  }

  /** It includes the refill of one horizon, or a fast bucket would report all the time. */
  #maxUnreported(policy: Policy): number {
    const { cluster, intervalUs, horizonUs } = this.#context;
    const { remaining, refill } = this.#available;
    const units = remaining + (refill * horizonUs) / intervalUs;
    const share = (UNREPORTED_PART * units) / groupOf(policy, cluster).reachable;
    // A policy with credit tolerates that many units, so a key near its limit need not report each request.
    return Math.max(share, maxCreditOf(this.#context, policy));
  }
}
