// The leases of one node by key, and the list of their next inspections. Each lease is in it, so none is kept for
// ever.

import { ownCopy } from "../../policy/counted-key.ts";
import { LargeMap } from "../../policy/large-map.ts";
import type { Policy } from "../../policy/policy.ts";
import { Lease } from "./lease.ts";

/** Most microseconds between two inspections of a lease. */
const WATCH_US = 1_000_000;

export class LeaseTable {
  readonly #byPolicy = new Map<string, LargeMap<Lease>>();
  readonly #watched: Lease[] = [];
  /** When to inspect each lease, in microseconds. A separate array spares a sweep a CPU cache miss for each lease. */
  readonly #dueAts: number[] = [];

  /** Returns the lease of a key, if there is one. */
  find(policyName: string, key: string): Lease | undefined {
    return this.#byPolicy.get(policyName)?.get(key);
  }

  /**
   * Creates the lease of a key.
   * @param before the lease that it replaces, if any.
   */
  create(policy: Policy, key: string, now: number, before?: Lease): Lease {
    const lease = new Lease(policy, ownCopy(key), now, before);
    const keys = this.#byPolicy.get(policy.name) ?? new LargeMap<Lease>();
    this.#byPolicy.set(policy.name, keys.set(lease.key, lease));
    this.watch(lease, lease.dueAt, now);
    return lease;
  }

  /** Removes a lease and marks it as out of use. */
  drop(lease: Lease): void {
    lease.isDropped = true;
    const keys = this.#byPolicy.get(lease.policy.name);
    if (keys?.get(lease.key) === lease) keys.delete(lease.key);
  }

  /** Schedules an inspection at `dueAt`, or in one second if that is earlier. It replaces any other one. */
  watch(lease: Lease, dueAt: number, now: number): void {
    lease.inspectAt = Math.min(dueAt, now + WATCH_US);
    this.#watched.push(lease);
    this.#dueAts.push(lease.inspectAt);
  }

  /** Call it after a grant: its units may be due before the next inspection, or have expired on the way. */
  hurry(lease: Lease, now: number): void {
    const dueAt = lease.held.hasReturns(now) ? now : lease.dueAt;
    if (dueAt < lease.inspectAt) this.watch(lease, dueAt, now);
  }

  /** Number of scheduled inspections, including replaced ones. */
  get size(): number {
    return this.#watched.length;
  }

  /** Removes and returns the leases that are due for inspection. If the clock was stepped back, all are due. */
  takeDue(now: number): Lease[] {
    const due: Lease[] = [];
    let kept = 0;
    for (const [index, at] of this.#dueAts.entries()) {
      const lease = this.#watched[index]!;
      if (at > now && at <= now + WATCH_US) {
        this.#watched[kept] = lease;
        this.#dueAts[kept++] = at;
      } else if (at === lease.inspectAt) {
        lease.inspectAt = Number.NEGATIVE_INFINITY;
        due.push(lease);
      }
    }
    this.#watched.length = this.#dueAts.length = kept;
    return due;
  }

  /** All leases in use. */
  *all(): Iterable<Lease> {
    for (const keys of this.#byPolicy.values()) yield* keys.values();
  }
}
