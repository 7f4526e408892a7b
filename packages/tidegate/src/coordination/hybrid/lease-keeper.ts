// Keeps the leases of one node: requests units from the store, returns unused ones, and drops the leases of idle keys.
//
// A lease has at most one open request. The request is queued, and sent with the next batch. Its content is computed
// only then: the units to return, and the units wanted.
//
// A lease is dropped if its key is idle or reset, or if its limits change. It then only serves the checks that already
// wait for it, and returns the rest.

import { isSamePolicy, type Policy } from "../../policy/policy.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { Random } from "../../ports/random.ts";
import type { Outcome } from "../../ports/store.ts";
import { type InternalTelemetry, type LeaseEvent, reportCrossed } from "../../ports/telemetry.ts";
import type { GuardedStore } from "../central/guarded-store.ts";
import type { Timing } from "../central/timeout.ts";
import type { Lease, LeaseWaiter, SentLeaseRequest } from "./lease.ts";
import { LeaseRequests } from "./lease-requests.ts";
import { LeaseTable } from "./lease-table.ts";

/** How often to look for idle leases. */
const SWEEP_MS = 250;
/** Leases summed per step, so that a count does not block the event loop. */
const LEASES_PER_STEP = 1_000;

/** From this many open lease requests on, lists with new keys go to the store. It is a fifth of the in-flight limit. */
const CROWDED = 100;

/** A key is rare up to this many requests a second. A slow limit needs more, because its leases are small. */
const RARE_REQUESTS = 2;
const RARE_IF_SLOW = 12;
/** A limit is slow if it regains fewer units in a `syncInterval`. */
const SLOW_UNITS = 5;

/** A fixed or calendar window is never slow: it regains all its units at once. */
export function isSlow({ limits, limitNames, syncIntervalMs }: Policy, limitName: string): boolean {
  const limit = limits[limitNames.indexOf(limitName)];
  if (limit?.algorithm !== "token-bucket" && limit?.algorithm !== "sliding-window") return false;
  return limit.limit * 1_000 * syncIntervalMs < SLOW_UNITS * limit.windowUs;
}

export interface LeaseKeeperOptions extends Timing {
  readonly store: GuardedStore;
  /** Unique ID of this node. */
  readonly id: string;
  readonly telemetry: InternalTelemetry | undefined;
  readonly random: Random;
  readonly rareRequests?: number | undefined;
}

export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  readonly #leases = new LeaseTable();
  readonly #requests: LeaseRequests;
  /** The lease requests in flight. Each resolves when its answer has been handled. */
  readonly #inFlight = new Map<Lease, Promise<void>>();
  /**
   * Leases whose requests wait for a reset of their key. Over several connections, a request could overtake the reset,
   * which would then clear the debit of the new units.
   */
  readonly #delayedByReset: Lease[] = [];
  /** By then, the units of all grants are spent or have gone back. */
  #holdsUntil = 0;
  #sweepHasRef = false;
  #cancelSweep: (() => void) | undefined;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    const send = (leases: readonly Lease[]) => {
      const now = options.clock.now();
      for (const lease of leases) this.#send(lease, now);
    };
    this.#requests = new LeaseRequests({ ...options, send });
    options.telemetry?.leasesHeld?.(() => this.#unitsHeld());
  }

  /** Returns the lease of a key, if there is one. */
  find(policyName: string, key: string): Lease | undefined {
    return this.#leases.find(policyName, key);
  }

  /** Returns the lease of a key. Creates one if there is none, or if the policy's limits have changed. */
  getOrCreateLease(policy: Policy, key: string, now: number): Lease {
    const known = this.#leases.find(policy.name, key);
    if (known !== undefined && isSamePolicy(known.policy, policy)) {
      if (policy.timeoutMs > known.policy.timeoutMs) known.policy = policy;
      return known;
    }
    this.#sweepLater();
    if (known === undefined) return this.#leases.create(policy, key, now);
    // The limits have changed. Held units were debited from the old limits and are returned.
    const lease = this.#replace(known, policy);
    this.giveBack(known, now);
    return lease;
  }

  #replace(old: Lease, policy: Policy): Lease {
    const lease = this.#leases.create(policy, old.key, this.#options.clock.now(), old);
    this.#leases.drop(old);
    return lease;
  }

  /** Queues a request that no check waits for, unless the lease is backing off or the store is down. */
  renew(lease: Lease, now: number): void {
    if (!lease.isRequested && !lease.isBackingOff(now) && !this.#options.store.isUnreachable(lease))
      this.#queue(lease);
  }

  /** Whether a key gets no spare units. They would hardly be used, and returning them takes a second call. */
  isRare(lease: Lease, now: number): boolean {
    const { policy } = lease;
    const hasSlowLimit = policy.limitNames.some((name) => isSlow(policy, name));
    const { rareRequests = hasSlowLimit ? RARE_IF_SLOW : RARE_REQUESTS } = this.#options;
    return (
      lease.demand.peak <= rareRequests &&
      !lease.isRequested &&
      lease.held.unitsAt(now) === 0 &&
      !lease.held.hasReturns(now)
    );
  }

  /** Whether further lease requests may have to wait for their turn at the store. */
  get isCrowded(): boolean {
    return this.#requests.size + this.#inFlight.size >= CROWDED;
  }

  /** Queues a waiter for the next grant, and requests that grant before the check times out. */
  enqueue(lease: Lease, waiter: LeaseWaiter, timeoutMs: number): void {
    lease.wait(waiter);
    // A part of a list needs a lease even if its key is rare.
    lease.isYielding ||= this.isRare(lease, this.#options.clock.now());
    this.#queue(lease);
    this.#requests.hurry(lease, timeoutMs);
  }

  /** Returns the held units to the store, before any later call reaches it. */
  giveBack(lease: Lease, now: number): void {
    lease.held.setAside();
    if (!lease.held.hasReturns(now) || this.#options.store.isUnreachable(lease)) return;
    lease.isYielding = true;
    this.#queue(lease);
    this.#requests.flush();
  }

  /**
   * Prepares the reset of a key: sets its units aside.
   * Returns a callback for the result of the reset. If the reset failed, the units are returned to the store.
   */
  beginReset(policyName: string, key: string): (isDone: boolean) => void {
    const lease = this.#leases.find(policyName, key);
    if (lease === undefined) return () => {};
    lease.held.setAside();
    lease.resets.count += 1;
    this.#replace(lease, lease.policy);
    this.#sweepLater();
    return (isDone) => this.#endReset(lease, isDone);
  }

  #endReset(old: Lease, isDone: boolean): void {
    const now = this.#options.clock.now();
    if (isDone) old.held.forfeit();
    old.resets.count -= 1;
    // If the key of a lease is still being reset, #send delays its request again.
    for (const lease of this.#delayedByReset.splice(0)) {
      lease.isRequested = false;
      this.#queue(lease);
    }
    this.#reportLost(old, now);
    // The store still counts the old lease's units.
    if (!isDone) this.giveBack(old, now);
  }

  /** Finishes all pending requests, then returns all units to the store. */
  async close(): Promise<void> {
    await this.#drain();
    this.#cancelSweep?.();
    const now = this.#options.clock.now();
    for (const lease of this.#leases.all()) {
      this.#leases.drop(lease);
      lease.held.setAside();
      if (lease.held.hasReturns(now) && !this.#options.store.isUnreachable(lease))
        this.#queue(lease);
      else lease.held.forfeit();
      this.#reportLost(lease, now);
    }
    await this.#drain();
  }

  /** Resolves when no lease request is pending or in flight. */
  async #drain(): Promise<void> {
    do {
      this.#requests.flush();
      if (this.#inFlight.size > 0) await Promise.all(this.#inFlight.values());
    } while (this.#inFlight.size > 0 || this.#requests.size > 0);
  }

  /** Adds a lease to the next batch, unless it has an open request. */
  #queue(lease: Lease): void {
    if (lease.isRequested) return;
    lease.isRequested = true;
    this.#requests.add(lease, lease.isAwaited ? lease.policy.timeoutMs : undefined);
  }

  #send(lease: Lease, now: number): void {
    if (lease.resets.count > 0) {
      this.#delayedByReset.push(lease);
      return;
    }
    lease.dropAnswered();
    const request = lease.createRequest(this.#options.id, now);
    this.#reportLost(lease, now);
    const { ask, min } = request;
    if (ask.want === 0 && ask.backs.length === 0) {
      lease.isRequested = false;
      return;
    }
    const part = { policy: lease.policy, key: lease.key, cost: min };
    const handled = Promise.resolve(this.#options.store.run({ kind: "lease", part, ask })).then(
      (outcome) => this.#onGrant(lease, request, outcome),
      (error) => this.#onFailure(lease, request, error),
    );
    this.#inFlight.set(lease, handled);
  }

  #onGrant(lease: Lease, request: SentLeaseRequest, outcome: Outcome): void {
    const now = this.#options.clock.now();
    this.#inFlight.delete(lease);
    lease.isRequested = false;
    this.#report(lease, "granted", outcome.lease!.units);
    for (const { units } of request.ask.backs) this.#report(lease, "returned", units);
    lease.receive(request, outcome, now, this.#options.random.next());
    // Report the crossings that the key has reached through other nodes' units, since no decision here carries them.
    if (lease.policy.thresholds !== undefined)
      reportCrossed(this.#options.telemetry, { crossed: lease.takeCrossed(now) });
    if (outcome.lease!.units > 0) {
      this.#holdsUntil = Math.max(this.#holdsUntil, now + request.ask.keepUs);
      this.#sweepLater();
    }
    this.#passOnUnserved(lease);
    // The waiting checks have taken their units. A dropped lease returns the rest.
    if (lease.isDropped) lease.held.setAside();
    this.#leases.hurry(lease, now);
    if (lease.isAwaited || (lease.isDropped && lease.held.hasReturns(now))) this.#queue(lease);
  }

  /** Lets the store decide the checks whose grants keep expiring before they arrive. A list does that itself. */
  #passOnUnserved(lease: Lease): void {
    const { store } = this.#options;
    for (const waiter of lease.takeUnserved()) {
      if (!("retry" in waiter)) {
        const { cost, maxQueueMs } = waiter.request;
        waiter.wait(store.decide(lease.policy, lease.key, cost, true, maxQueueMs));
      } else if (!waiter.isOver) waiter.retry();
    }
  }

  #onFailure(lease: Lease, request: SentLeaseRequest, error: unknown): void {
    this.#inFlight.delete(lease);
    lease.isRequested = false;
    // The store may have received these units. They are never returned twice, so count them as expired.
    for (const { units } of request.ask.backs) this.#report(lease, "expired", units);
    for (const check of lease.takeWaiting()) check.reject(error);
  }

  /** One timer serves all leases. It keeps the process alive only while units may have to go back. */
  #sweepLater(ref = true): void {
    if (this.#cancelSweep !== undefined && (this.#sweepHasRef || !ref)) return;
    this.#cancelSweep?.();
    this.#sweepHasRef = ref;
    this.#cancelSweep = this.#options.timer.after(
      SWEEP_MS,
      () => {
        this.#cancelSweep = undefined;
        const now = this.#options.clock.now();
        for (const lease of this.#leases.takeDue(now)) this.#inspect(lease, now);
        // Other nodes may need the returned units, so they do not wait for a batch.
        this.#requests.flush();
        if (this.#leases.size > 0) this.#sweepLater(now < this.#holdsUntil);
      },
      { ref },
    );
  }

  /** Returns a lease's expired units, or all if it is quiet. Drops an idle lease once it has nothing left to report. */
  #inspect(lease: Lease, now: number): void {
    lease.held.expire(now);
    const isIdle = lease.isIdle(now) || lease.isDropped;
    if (isIdle || now >= lease.quietAt) lease.held.setAside();
    const needsStore = lease.held.hasReturns(now);
    this.#reportLost(lease, now);
    if (needsStore && !this.#options.store.isUnreachable(lease)) {
      // Only a check renews a lease. The demand of an idle key fades slowly, and would keep its units from others.
      lease.isYielding ||= !lease.isRequested;
      this.#queue(lease);
    }
    const isNeeded = !isIdle || needsStore || lease.isRequested || lease.mustStay(now);
    if (isNeeded) this.#leases.watch(lease, lease.dueAt, now);
    else this.#leases.drop(lease);
  }

  /** Reports units as expired that will not be returned. */
  #reportLost(lease: Lease, now: number): void {
    for (const { units } of lease.held.takeLost(now)) this.#report(lease, "expired", units);
  }

  /** Sums the held units by policy. Yields the running sums every 1,000 leases, and the totals at the end. */
  *#unitsHeld(): Generator<ReadonlyMap<string, number>> {
    const now = this.#options.clock.now();
    const sums = new Map<string, number>();
    let count = 0;
    for (const { policy, held } of this.#leases.all()) {
      const name = withoutUnit(policy.name);
      sums.set(name, (sums.get(name) ?? 0) + held.unitsAt(now));
      count += 1;
      if (count % LEASES_PER_STEP === 0) yield sums;
    }
    yield sums;
  }

  #report({ policy }: Lease, kind: LeaseEvent["kind"], units: number): void {
    if (units === 0) return;
    this.#options.telemetry?.leased?.({ policy: withoutUnit(policy.name), kind, units });
  }
}
