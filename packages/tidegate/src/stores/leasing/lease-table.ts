// The leases of one node by key, and the queue of their next inspections. Each lease is in it, so none is kept for
// ever.

import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";
import { Lease } from "./lease.ts";

/** Microseconds between two inspections of a lease. */
const WATCH_US = 1_000_000;

export class LeaseTable {
  readonly #byPolicy = new Map<string, Map<string, Lease>>();
  /** The policy of the last look-up, and its leases. With them, a check takes 6 % fewer instructions. */
  #lastName: string | undefined;
  #last = new Map<string, Lease>();
  /** When to inspect each lease, in microseconds of this node's clock. The next one comes first. */
  readonly #watched = new Map<Lease, number>();
  /** Leases with units. Each sweep inspects them, so that the units go back in time. */
  #holding: Lease[] = [];

  /** Returns the lease of a key, if there is one. */
  find(policyName: string, key: string): Lease | undefined {
    return this.#keysOf(policyName).get(key);
  }

  /**
   * Creates the lease of a key.
   * @param before the lease that it replaces, if any.
   */
  create(policy: Policy, key: string, now: number, before?: Lease): Lease {
    const lease = new Lease(policy, ownCopy(key), now, before);
    this.#keysOf(policy.name).set(lease.key, lease);
    this.watch(lease, now);
    return lease;
  }

  /** Removes a lease and marks it as out of use. */
  drop(lease: Lease): void {
    lease.isDropped = true;
    const keys = this.#keysOf(lease.policy.name);
    if (keys.get(lease.key) === lease) keys.delete(lease.key);
  }

  /** Schedules an inspection in one second, or at the next sweep. A lease must not be scheduled twice. */
  watch(lease: Lease, now: number): void {
    if (lease.held.unitsAt(now) > 0) this.#holding.push(lease);
    else this.#watched.set(lease, now + WATCH_US);
  }

  /** Call it after a grant: a lease with units is inspected at the next sweep, even if they expired on the way. */
  hurry(lease: Lease): void {
    if (!lease.held.isEmpty && this.#watched.delete(lease)) this.#holding.push(lease);
  }

  /** Number of scheduled inspections. */
  get size(): number {
    return this.#watched.size + this.#holding.length;
  }

  /** Removes and returns the leases that are due for inspection. If the clock was stepped back, all are due. */
  takeDue(now: number): Lease[] {
    const leases = this.#holding;
    this.#holding = [];
    for (const [lease, at] of this.#watched) {
      if (at > now && at - now <= WATCH_US) break;
      leases.push(lease);
      this.#watched.delete(lease);
    }
    return leases;
  }

  /** All leases in use. */
  *all(): Iterable<Lease> {
    for (const keys of this.#byPolicy.values()) yield* keys.values();
  }

  #keysOf(policyName: string): Map<string, Lease> {
    if (policyName === this.#lastName) return this.#last;
    this.#lastName = policyName;
    this.#last = this.#byPolicy.get(policyName) ?? new Map();
    this.#byPolicy.set(policyName, this.#last);
    return this.#last;
  }
}
