// Decides whether a node may allow units that it does not hold, under `maxOvershoot`. All nodes together never owe more
// than that share of a limit, even while nodes come and go. Proof: docs/decisions/0017-lending.md.

import type { Policy } from "../../policy/policy.ts";
import type { GuardedStore } from "../guarded/guarded-store.ts";
import type { Lease } from "./lease.ts";

export class Lending {
  readonly #store: GuardedStore;
  /** The limits of each policy name, as JSON. Undefined if a name has had several. */
  readonly #limits = new Map<string, string | undefined>();
  /** First use of each policy, if its name has never had other limits. */
  readonly #usedAt = new WeakMap<Policy, number>();

  constructor(store: GuardedStore) {
    this.#store = store;
  }

  /** Registers a policy. Must be called before `allows()`. */
  use(policy: Policy, now: number): void {
    const { name, maxOvershoot } = policy;
    const limits = JSON.stringify([
      maxOvershoot,
      policy.limits.map((limit) => [limit.rule, limit.limit]),
    ]);
    const isSame = !this.#limits.has(name) || this.#limits.get(name) === limits;
    this.#limits.set(name, isSame ? limits : undefined);
    // Debt under earlier limits may take longer to be paid than these limits suggest.
    if (isSame && !this.#usedAt.has(policy)) this.#usedAt.set(policy, now);
  }

  /**
   * Whether this node may lend units of a key. Each node may owe an equal share of the overshoot, and lends nothing
   * while the key may be in debt. The next request to the store charges the units.
   */
  allows(lease: Lease, cost: number, now: number): boolean {
    const { policy, key } = lease;
    const nodes = this.#store.certainNodes;
    if (nodes === undefined || lease.debtEndsAt > 0) return false;
    const mostOwed = Math.floor((policy.maxOvershoot * policy.maxCost) / nodes.count);
    if (lease.debt.units + cost > mostOwed || !this.#isPaid(lease, nodes.since, now)) return false;
    return !this.#store.isDown(policy, key);
  }

  /** Whether all debt from before the last change of nodes is paid. */
  #isPaid({ policy, requestedAt }: Lease, since: number, now: number): boolean {
    // The store has reported since then that there is no debt.
    if (requestedAt > since) return true;
    const usedAt = this.#usedAt.get(policy);
    return usedAt !== undefined && now - Math.max(since, usedAt) >= paidUs(policy);
  }
}

/** Returns the longest time until a debt is paid, in microseconds. */
function paidUs({ limits, maxOvershoot }: Policy): number {
  return Math.max(
    ...limits.map(({ algorithm, windowUs }) => {
      return algorithm === "token-bucket" ? maxOvershoot * windowUs : 2 * windowUs;
    }),
  );
}
