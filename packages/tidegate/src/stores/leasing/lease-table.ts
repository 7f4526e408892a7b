// The leases of one node by key, and the queue of their next inspections. Each lease is in it, so none is kept for
// ever.

import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";
import { Lease } from "./lease.ts";

/** Microseconds between two inspections of a lease. */
const WATCH_US = 1_000_000;

interface Watched {
  readonly lease: Lease;
  /** When to inspect it, in microseconds of this node's clock. */
  readonly at: number;
}

export class LeaseTable {
  readonly #byPolicy = new Map<string, Map<string, Lease>>();
  /** The policy of the last look-up, and its leases. */
  #lastName: string | undefined;
  #last = new Map<string, Lease>();
  /** The next inspection comes first. Entries before `#next` are done. */
  #watched: Watched[] = [];
  #next = 0;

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

  /** Schedules an inspection in one second. A lease must not be scheduled twice. */
  watch(lease: Lease, now: number): void {
    this.#watched.push({ lease, at: now + WATCH_US });
  }

  /** Number of scheduled inspections. */
  get size(): number {
    return this.#watched.length - this.#next;
  }

  /** Removes and returns the leases that are due for inspection. If the clock was stepped back, all are due. */
  takeDue(now: number): Lease[] {
    const leases: Lease[] = [];
    for (; this.#next < this.#watched.length; this.#next += 1) {
      const { lease, at } = this.#watched[this.#next]!;
      if (at > now && at - now <= WATCH_US) break;
      leases.push(lease);
    }
    if (this.#next * 2 >= this.#watched.length) {
      this.#watched = this.#watched.slice(this.#next);
      this.#next = 0;
    }
    return leases;
  }

  /** All leases in use. */
  *all(): Iterable<Lease> {
    for (const keys of this.#byPolicy.values()) yield* keys.values();
  }

  #keysOf(policyName: string): Map<string, Lease> {
    if (policyName === this.#lastName) return this.#last;
    let keys = this.#byPolicy.get(policyName);
    if (keys === undefined) {
      keys = new Map();
      this.#byPolicy.set(policyName, keys);
    }
    this.#lastName = policyName;
    this.#last = keys;
    return keys;
  }
}
