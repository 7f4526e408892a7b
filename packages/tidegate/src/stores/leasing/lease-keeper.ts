// Keeps the leases of one node: requests units from the store, returns unused ones, and drops the leases of idle keys.
// One timer serves all leases.

import type { Policy } from "../../policy/policy.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { Random } from "../../ports/random.ts";
import type { Outcome } from "../../ports/store.ts";
import type { LeaseEvent, Telemetry } from "../../ports/telemetry.ts";
import type { Timing } from "../guarded/deadline.ts";
import type { GuardedStore } from "../guarded/guarded-store.ts";
import type { Lease, LeaseWaiter, SentLeaseRequest } from "./lease.ts";
import { LeaseRequests } from "./lease-requests.ts";
import { LeaseTable } from "./lease-table.ts";

/** How often to look for idle leases. */
const SWEEP_MS = 250;
/** Leases summed per step, so that a count does not block the event loop. */
const LEASES_PER_STEP = 1_000;

/** Open lease requests from which lists make no new ones. It is a fifth of the calls in flight. */
const CROWDED = 100;

/** Keys in debt at which this node stops lending, see `maxOvershoot`. */
const MAX_DEBTS = 100_000;

export interface LeaseKeeperOptions extends Timing {
  readonly store: GuardedStore;
  /** Unique ID of this node. */
  readonly id: string;
  readonly telemetry: Telemetry | undefined;
  readonly random: Random;
}

export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  readonly #leases = new LeaseTable();
  readonly #requests: LeaseRequests;
  /** Lease requests in flight, and callbacks to run when there are none. */
  #inFlight = 0;
  readonly #whenIdle: (() => void)[] = [];
  /**
   * Leases whose keys are being reset. Over several connections a request could overtake the reset, which would then
   * clear the debit of the new units.
   */
  readonly #delayedByReset: Lease[] = [];
  /** Leases whose keys are in debt, or may be. */
  readonly #debts = new Set<Lease>();
  #cancelSweep: (() => void) | undefined;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    this.#requests = new LeaseRequests({ ...options, send: (leases) => this.#send(leases) });
    options.telemetry?.leasesHeld?.(() => this.#unitsHeld());
  }

  /** Returns the lease of a key, if there is one. */
  find(policyName: string, key: string): Lease | undefined {
    return this.#leases.find(policyName, key);
  }

  /** Returns the lease of a key. Creates one if there is none, or if the policy's limits have changed. */
  leaseOf(policy: Policy, key: string, now: number): Lease {
    const known = this.#leases.find(policy.name, key);
    if (known !== undefined && known.policy === policy) return known;
    this.#sweepLater();
    if (known === undefined) return this.#leases.create(policy, key, now);
    // The limits have changed. Held units were debited from the old limits and are returned; debt carries over.
    const lease = this.#replace(known, policy, now, known.owed > 0);
    this.giveBack(known, now);
    if (lease.hasReport(now)) this.request(lease, now);
    return lease;
  }

  /** Replaces a lease. If `mayBeInDebt`, this node lends no units of the key until the store has reported its debt. */
  #replace(known: Lease, policy: Policy, now: number, mayBeInDebt: boolean): Lease {
    const lease = this.#leases.create(policy, known.key, now, known);
    lease.debtEndsAt = mayBeInDebt ? Number.POSITIVE_INFINITY : known.debtEndsAt;
    this.#drop(known);
    if (lease.debtEndsAt > 0) this.#debts.add(lease);
    return lease;
  }

  /** Requests units soon, unless a request is in flight, the lease is backing off, or the store is unavailable. */
  request(lease: Lease, now: number): void {
    if (lease.isRequested || lease.isBackingOff(now) || this.#isAway(lease)) return;
    this.#request(lease);
  }

  /** Whether further lease requests may have to wait for their turn at the store. */
  get isCrowded(): boolean {
    return this.#requests.size + this.#inFlight >= CROWDED;
  }

  /** Whether another key may come into debt. */
  get mayLend(): boolean {
    return this.#debts.size < MAX_DEBTS;
  }

  /** Queues a waiter for the next grant, and requests that in time. */
  enqueue(lease: Lease, waiter: LeaseWaiter, deadlineMs: number): void {
    lease.wait(waiter);
    if (!lease.isRequested) this.#request(lease);
    this.#requests.hurry(deadlineMs);
  }

  /** Returns the held units to the store, before any later call reaches it. */
  giveBack(lease: Lease, now: number): void {
    lease.held.setAside();
    if (!lease.hasReport(now) || this.#isAway(lease)) return;
    lease.isYielding = true;
    if (!lease.isRequested) this.#request(lease);
    this.#requests.flush();
  }

  /**
   * Prepares the reset of a key: sets its units aside, and stops lending until the store has reported the key's debt.
   * Returns a callback for the result of the reset. If the reset failed, the units are returned to the store.
   */
  beginReset(policyName: string, key: string): (isDone: boolean) => void {
    const lease = this.#leases.find(policyName, key);
    if (lease === undefined) return () => {};
    const { clock } = this.#options;
    lease.beginReset();
    this.#replace(
      lease,
      lease.policy,
      clock.now(),
      lease.policy.maxOvershoot > 0 || lease.owed > 0,
    );
    this.#sweepLater();
    return (isDone) => {
      lease.endReset(isDone);
      for (const one of this.#delayedByReset.splice(0)) this.#request(one);
      this.#reportLost(lease);
      if (isDone) return;
      const now = clock.now();
      this.giveBack(lease, now);
      const next = this.#leases.find(policyName, key);
      if (next?.hasReport(now)) this.request(next, now);
    };
  }

  /** Finishes all pending requests, then returns all units to the store. */
  async close(): Promise<void> {
    await this.#drain();
    this.#cancelSweep?.();
    const now = this.#options.clock.now();
    for (const lease of this.#leases.all()) {
      this.#drop(lease);
      lease.held.setAside();
      if (lease.hasReport(now) && !this.#isAway(lease)) this.#request(lease);
      else this.#forfeit(lease);
    }
    await this.#drain();
  }

  /** Resolves when no lease request is pending or in flight. */
  async #drain(): Promise<void> {
    do {
      this.#requests.flush();
      if (this.#inFlight > 0) await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
    } while (this.#inFlight > 0 || this.#requests.size > 0);
  }

  /** Counts units as expired that cannot be returned. */
  #forfeit(lease: Lease): void {
    lease.held.forfeit();
    this.#reportLost(lease);
  }

  #isAway({ policy, key }: Lease): boolean {
    return this.#options.store.isAway(policy, key);
  }

  #drop(lease: Lease): void {
    this.#leases.drop(lease);
    this.#debts.delete(lease);
  }

  /** Adds a lease to the next batch, whatever its state is. */
  #request(lease: Lease): void {
    lease.isRequested = true;
    this.#requests.add(lease, lease.isAwaited ? lease.policy.deadlineMs : undefined);
  }

  /** Sends a batch of lease requests. */
  #send(leases: readonly Lease[]): void {
    const now = this.#options.clock.now();
    for (const lease of leases) {
      if (lease.isBeingReset) {
        this.#delayedByReset.push(lease);
        continue;
      }
      lease.dropAnswered();
      const request = lease.createRequest(this.#options.id, now);
      this.#reportLost(lease, now);
      const { want, owed, backs } = request.ask;
      if (want === 0 && owed === 0 && backs.length === 0 && !lease.isDebtUnknown) {
        lease.isRequested = false;
        continue;
      }
      const part = { policy: lease.policy, key: lease.key, cost: request.least };
      this.#inFlight += 1;
      const answer = this.#options.store.run({ kind: "lease", part, ask: request.ask });
      Promise.resolve(answer).then(
        (outcome) => this.#answered(lease, request, outcome),
        (error) => this.#failed(lease, request, error),
      );
    }
  }

  #answered(lease: Lease, request: SentLeaseRequest, outcome: Outcome): void {
    lease.isRequested = false;
    const { name } = lease.policy;
    this.#report(name, "granted", outcome.lease!.units);
    for (const { units } of request.ask.backs) this.#report(name, "returned", units);
    this.#receive(lease, request, outcome);
    this.#ended();
  }

  #failed(lease: Lease, request: SentLeaseRequest, error: unknown): void {
    lease.isRequested = false;
    // The store may have received these units. They are never returned twice, so count them as expired.
    for (const { units } of request.ask.backs) this.#report(lease.policy.name, "expired", units);
    for (const check of lease.fail(request)) check.reject(error);
    this.#ended();
  }

  #ended(): void {
    this.#inFlight -= 1;
    if (this.#inFlight === 0) for (const resolve of this.#whenIdle.splice(0)) resolve();
  }

  #receive(lease: Lease, request: SentLeaseRequest, outcome: Outcome): void {
    const now = this.#options.clock.now();
    lease.receive(request, outcome, now, this.#options.random.next());
    // The grants of these checks expire before they arrive, so the store decides them itself.
    for (const check of lease.takeUnserved()) {
      if ("retry" in check) {
        if (!check.isOver) check.retry();
      } else
        check.wait(this.#options.store.decide(lease.policy, lease.key, check.request.cost, true));
    }
    // If the key was reset or its limits changed meanwhile, the rest of the grant goes back.
    if (lease.isDropped) lease.held.setAside();
    else if (lease.debtEndsAt > 0) this.#debts.add(lease);
    else this.#debts.delete(lease);
    const isDue = lease.isAwaited || (lease.isDropped && lease.hasReport(now));
    // A list may have requested it again.
    if (isDue && !lease.isRequested) this.#request(lease);
  }

  #sweepLater(): void {
    this.#cancelSweep ??= this.#options.timer.after(SWEEP_MS, () => {
      this.#cancelSweep = undefined;
      this.#sweep();
      if (this.#leases.size > 0) this.#sweepLater();
    });
  }

  /** Returns the units of expired and idle leases, and drops the idle ones that have nothing left to report. */
  #sweep(): void {
    const now = this.#options.clock.now();
    for (const lease of this.#leases.takeDue(now)) {
      lease.held.expire(now);
      const isIdle = lease.isIdle(now) || lease.isDropped;
      if (isIdle) lease.held.setAside();
      const hasReport = lease.hasReport(now) || lease.isDebtUnknown;
      this.#reportLost(lease, now);
      if (hasReport && !lease.isRequested && !this.#isAway(lease)) this.#request(lease);
      const isNeeded = !isIdle || hasReport || lease.isRequested || lease.mustStay(now);
      if (isNeeded) this.#leases.watch(lease, now);
      else this.#drop(lease);
    }
  }

  #reportLost({ policy, held }: Lease, now = this.#options.clock.now()): void {
    for (const { units } of held.takeLost(now)) this.#report(policy.name, "expired", units);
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

  #report(policy: string, kind: LeaseEvent["kind"], units: number): void {
    if (units > 0) this.#options.telemetry?.leased?.({ policy: withoutUnit(policy), kind, units });
  }
}
