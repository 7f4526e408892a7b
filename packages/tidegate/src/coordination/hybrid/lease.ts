// The state of one key on one node: units to spend, demand, waiting checks, and the store's last answer.

import { type Decision, withCrossed } from "../../decisions/decision.ts";
import { createFailOpen } from "../../decisions/store-failure.ts";
import { type Crossing, stillReached, unitsAt } from "../../policy/crossings.ts";
import type { Policy } from "../../policy/policy.ts";
import type { LeaseRequest, Outcome, Part } from "../../ports/store.ts";
import type { PendingCall } from "../central/pending-call.ts";
import { Demand, MEMORY_S } from "./demand.ts";
import { type HeldGrant, HeldUnits } from "./held-units.ts";
import { LastAnswer } from "./last-answer.ts";
import { type KeyOutlook, maxAhead, maxSpare, shortestWindowUs } from "./lease-pace.ts";

/** Lifetime of a lease; twice the policy's `syncInterval` if that is longer. */
const LEASE_US = 1_000_000;

/** Seconds of demand that one lease request covers. */
const HORIZON_S = 0.2;

/** A lease is renewed when this share of its units is left, or this share of the next request, whichever is more. */
const LOW_SHARE = 0.2;
const LOW_OF_NEXT = 0.1;

/** A cost above this share of the limit is not leased ahead: a few nodes would hold all units for it. */
const LARGE_SHARE = 0.04;

/** A lease is also renewed after this share of its lifetime, so that no check has to wait for the next one. */
const RENEW_SHARE = 0.8;

/**
 * Idle units are returned this long before a lease's lifetime has passed. That leaves time for a sweep and for another
 * node's backoff, so that the other node gets them within one lifetime.
 */
const HAND_OVER_US = 500_000;

/** Units requested since the last measurement that make a key busy. Busy keys renew their lease ahead of need. */
const BUSY_UNITS = 3;

/**
 * Largest random extension of a backoff, as a share. Without it, a node whose requests always follow those of others
 * would get less.
 */
const JITTER = 0.25;

/** Lease requests that a check waits for at most. After that the store decides it directly. */
export const MAX_REQUESTS = 2;

/** A check that waits for a lease. */
export interface WaitingCheck extends Part {
  /** Lease requests sent while it waited. */
  requests: number;
}

/** A part of a list that waits for a lease. It spends no units: the list is decided again after the grant. */
export interface WaitingPart {
  readonly request: Pick<WaitingCheck, "cost" | "requests">;
  readonly isOver: boolean;
  reject(error: unknown): void;
  retry(): void;
}

export type LeaseWaiter = PendingCall<WaitingCheck, Decision> | WaitingPart;

/** A lease request to the store. */
export interface SentLeaseRequest {
  readonly ask: LeaseRequest;
  /** Units that the oldest waiting check lacks; 1 if none waits. 0 if no units are wanted. */
  readonly min: number;
  /** Units that all waiting checks lack together. May exceed the limit. */
  readonly missing: number;
  /** On this node's clock, in microseconds. */
  readonly requestedAt: number;
  /** Microseconds after `requestedAt` until the grant expires. */
  readonly lastsUs: number;
}

/** Shared by all leases without waiting checks. Do not write to it. */
const NO_CHECKS: LeaseWaiter[] = [];
const NO_CROSSINGS: readonly Crossing[] = [];

export class Lease {
  /** If callers have different timeouts, the copy with the longest: they all wait for the same requests. */
  policy: Policy;
  readonly key: string;
  readonly held = new HeldUnits();
  readonly demand: Demand;
  /** Whether a request to the store is pending or in flight. */
  isRequested = false;
  /** Whether this lease is out of use: the key was reset or idle, or its limits changed. */
  isDropped = false;
  /** Whether the next request is for waiting checks only, and leaves all other units to other nodes. */
  isYielding = false;
  /** Whether demand was high when the last answer arrived. */
  #isBusy = false;
  /** When the next inspection is due. Only for LeaseTable. */
  inspectAt = Number.NEGATIVE_INFINITY;
  /** The number of resets in flight, which all leases of a key share. */
  readonly resets: { count: number };
  #waiting = NO_CHECKS;
  #answer: LastAnswer | undefined;
  /** Units held after the last grant or allowed request. If fewer are held now, some have expired or were returned. */
  #unspent = 0;
  /** The smallest cost that was denied since the last allowed request; 0 if none was. */
  #denied = 0;
  /** Thresholds that the store's count has reached by this lease, and that are not reported yet. */
  #crossed: readonly Crossing[] = NO_CROSSINGS;

  /** @param before the lease that this one replaces. */
  constructor(policy: Policy, key: string, now: number, before?: Lease) {
    this.policy = policy;
    this.key = key;
    this.resets = before?.resets ?? { count: 0 };
    const maxCost = Math.max(policy.maxCost * LARGE_SHARE, 1);
    this.demand = new Demand(now, leaseUs(policy) - HAND_OVER_US, maxCost);
  }

  /** Whether to renew the lease ahead of need. */
  get isBusy(): boolean {
    return this.#isBusy || this.demand.requested >= BUSY_UNITS;
  }

  /** Whether there was no demand for the lifetime of a lease. */
  isIdle(now: number): boolean {
    const age = now - this.demand.requestedAt;
    return age < 0 || age >= leaseUs(this.policy);
  }

  /** When demand will have paused for so long that other nodes should get the units. */
  get quietAt(): number {
    return this.demand.requestedAt + this.demand.pauseUs;
  }

  /** When its units must go back, unless there are further requests; Infinity without units. */
  get dueAt(): number {
    const { expiresAt } = this.held;
    return Number.isFinite(expiresAt) ? Math.min(this.quietAt, expiresAt) : expiresAt;
  }

  /** Whether checks wait for a grant. */
  get isAwaited(): boolean {
    return this.#waiting.length > 0;
  }

  /** Queues a check for the next grant. */
  wait(check: LeaseWaiter): void {
    if (this.#waiting.length === 0) this.#waiting = [check];
    else this.#waiting.push(check);
  }

  /** Removes answered checks. The oldest times out first, so it is enough to test that one. */
  dropAnswered(): void {
    if (this.#waiting[0]?.isOver) this.#waiting = this.#waiting.filter(({ isOver }) => !isOver);
  }

  /** Whether an idle lease must be kept: in its backoff, and for one more lifetime if it can deny a retry. */
  mustStay(now: number): boolean {
    if (this.isDropped) return false;
    if (this.isBackingOff(now)) return true;
    const isRecent = now - this.demand.requestedAt < 2 * leaseUs(this.policy);
    return isRecent && this.#denial(1, now) !== undefined;
  }

  /** Whether the lease is in its backoff time, in which the store is not asked. */
  isBackingOff(now: number): boolean {
    return this.#answer?.isBackingOff(now) === true;
  }

  /** Ends the backoff, because units may have come back early, for example by a refund. */
  endBackoff(): void {
    this.#answer?.endBackoff();
  }

  /** Creates the decision for a cost that was just spent. */
  allowed(now: number): Decision {
    this.#unspent = this.held.unitsAt(now);
    this.#denied = 0;
    this.demand.addDecision(false);
    const decision = this.#answer!.allow(this.#unspent, now);
    return this.#crossed.length === 0 ? decision : withCrossed(decision, this.takeCrossed(now));
  }

  /** Removes and returns the crossings that the key has reached even without the units that this node holds. */
  takeCrossed(now: number): Crossing[] {
    const held = this.held.unitsAt(now);
    const isDue = ({ used, threshold, limit }: Crossing) =>
      used - held >= unitsAt(threshold, limit);
    const due = this.#crossed.filter(isDue);
    this.#crossed = this.#crossed.filter((crossing) => !isDue(crossing));
    return due.map((crossing) => ({ ...crossing, used: crossing.used - held }));
  }

  /** Creates a denial for a cost that exceeds the held units. Undefined if only the store can decide. */
  deny(cost: number, now: number): Decision | undefined {
    const denial = this.#denial(cost, now);
    if (denial === undefined) return undefined;
    this.#denied = Math.min(this.#denied || cost, cost);
    this.demand.addDecision(true);
    return denial;
  }

  #denial(cost: number, now: number): Decision | undefined {
    const held = this.held.unitsAt(now);
    // The last answer counts returned units as taken, so its wait would be too long. If they cover the cost, the
    // store is asked even in a backoff.
    if (held < this.#unspent && (cost <= this.#unspent || !this.isBackingOff(now)))
      return undefined;
    return this.#answer?.denial(cost, held, Math.max(this.#unspent - held, 0), now);
  }

  /** Creates the decision for a cost of 0, from the last answer of the store. */
  peek(now: number): Decision {
    const decision =
      this.#answer?.allow(this.held.unitsAt(now), now) ??
      createFailOpen(this.policy, this.key, 0, now);
    return { ...decision, source: "lease" };
  }

  /** Creates the next request to the store: units to return, and units wanted (0 without demand). */
  createRequest(node: string, now: number): SentLeaseRequest {
    this.held.expire(now);
    if (!this.isBackingOff(now)) this.held.makeRoom();
    const lastsUs = leaseUs(this.policy);
    const yields = this.isYielding || this.isDropped;
    this.isYielding = false;
    const want = this.#want(yields, now);
    const held = this.held.unitsAt(now);
    const waiting = this.#waitingUnits();
    const first = this.#waiting[0];
    const missing = first === undefined ? 1 : first.request.cost - held;
    for (const { request } of this.#waiting) request.requests += 1;
    const ask = {
      node,
      want,
      smallest: this.#smallest(held),
      spare: yields ? 0 : this.policy.leaseFraction,
      max: want + this.#spare(now),
      keepUs: 4 * lastsUs,
      held,
      waiting,
      backs: this.held.takeReturns(now),
    };
    return {
      ask,
      min: Math.min(Math.max(missing, 1), want),
      missing: waiting - held,
      requestedAt: now,
      lastsUs,
    };
  }

  /**
   * Returns the units that the smallest denied or waiting cost lacks; 0 if there is none. Nodes that each took a part
   * of a cost would deny it for ever, although together they have it.
   */
  #smallest(held: number): number {
    let cost = this.#denied;
    for (const { request } of this.#waiting) cost = Math.min(cost || request.cost, request.cost);
    return Math.max(cost - held, 0);
  }

  #waitingUnits(): number {
    return this.#waiting.reduce((sum, { request }) => sum + request.cost, 0);
  }

  #outlook(now: number): KeyOutlook {
    const { policy } = this;
    const excess = this.demand.excessAt(now);
    if (this.#answer !== undefined) return this.#answer.outlook(excess, now);
    return { policy, remaining: policy.maxCost, windowLeftUs: shortestWindowUs(policy), excess };
  }

  /** Returns the units to request ahead of need. */
  #soon(now: number): number {
    const perSecond = this.demand.rateAt(now);
    return Math.min(perSecond * HORIZON_S, maxAhead(this.#outlook(now), perSecond));
  }

  /**
   * Returns the most units to accept on top: the demand for the rest of a lifetime. More would lie here unused. If it
   * could not be returned, it would be lost until the limit refills.
   */
  #spare(now: number): number {
    // The waiting checks may be a burst that is over.
    const steady = this.demand.rateAt(now) - this.#waitingUnits() / MEMORY_S;
    const perSecond = Math.max(Math.ceil(steady * HORIZON_S), 1) / HORIZON_S;
    const restS = leaseUs(this.policy) / 1e6 - HORIZON_S;
    return Math.floor(Math.min(perSecond * restS, maxSpare(this.#outlook(now), perSecond)));
  }

  #want(yields: boolean, now: number): number {
    const soon = this.#soon(now);
    const waiting = this.#waitingUnits();
    // Keys with hardly any demand are not renewed ahead, unless their denial may be out of date.
    const isAhead = !yields && !this.isBackingOff(now) && (soon >= 1 || this.#denied > 0);
    if (waiting === 0 && !isAhead) return 0;
    const ahead = isAhead ? Math.ceil(soon) : 0;
    return Math.min(Math.max(waiting - this.held.unitsAt(now), ahead, 1), this.policy.maxCost);
  }

  /**
   * Adds a grant and answers the waiting checks.
   * @param chance random number from 0 to 1, so that nodes back off for different times.
   */
  receive(request: SentLeaseRequest, outcome: Outcome, now: number, chance: number): void {
    const { ask } = request;
    const { units, blockedUs } = outcome.lease!;
    const isShort = units < ask.want || units < request.missing;
    const backoff = isShort ? 1 + JITTER * chance : 0;
    const denied = units === 0 ? ask.smallest! : 0;
    if (ask.want > 0) this.demand.addGrant(isShort, now);
    const excess = this.demand.excessAt(now);
    const answer = new LastAnswer(this.policy, outcome, { backoff, denied, excess }, now);
    // A request that wants no units cannot be denied any, so its answer must not end a backoff.
    if (ask.want > 0) this.#answer = answer;
    if (blockedUs > 0) this.held.setAside();
    const soon = this.#soon(now);
    this.#isBusy = soon >= 2;
    this.held.low = Math.max(soon * LOW_OF_NEXT, units * LOW_SHARE);
    if (units > 0) this.held.add(buildGrant(request, outcome, answer.resetUs));
    if (ask.want > 0) this.#unspent = this.held.unitsAt(now);
    // Returned units may have undone earlier crossings.
    const { levels, decision } = outcome;
    if (levels)
      this.#crossed = stillReached(
        [...this.#crossed, ...(decision.crossed ?? [])],
        this.policy,
        levels[0]!,
      );
    this.#serve(isShort, now);
  }

  #serve(isShort: boolean, now: number): void {
    for (const check of this.takeWaiting()) {
      if (check.isOver) continue;
      const { cost } = check.request;
      if ("retry" in check) check.retry();
      else if (this.held.spend(cost, now)) check.resolve(this.allowed(now));
      else {
        const denial = isShort ? this.deny(cost, now) : undefined;
        if (denial !== undefined) check.resolve(denial);
        // The check arrived while the request was in flight, or the grant expired before it arrived.
        else this.wait(check);
      }
    }
  }

  /** Removes and returns the checks that MAX_REQUESTS did not serve: windows are shorter than a round trip. */
  takeUnserved(): readonly LeaseWaiter[] {
    const unserved = this.#waiting.filter(({ request }) => request.requests >= MAX_REQUESTS);
    if (unserved.length > 0)
      this.#waiting = this.#waiting.filter(({ request }) => request.requests < MAX_REQUESTS);
    return unserved;
  }

  /** Removes and returns all waiting checks. */
  takeWaiting(): readonly LeaseWaiter[] {
    const checks = this.#waiting;
    this.#waiting = NO_CHECKS;
    return checks;
  }
}

/** @param resetUs microseconds until the key is as if never used. */
function buildGrant(
  { requestedAt, lastsUs }: SentLeaseRequest,
  outcome: Outcome,
  resetUs: number,
): HeldGrant {
  const { units, windowLeftUs, waitedUs = 0 } = outcome.lease!;
  return {
    units,
    from: requestedAt + waitedUs,
    lastsUs: Math.min(lastsUs, windowLeftUs),
    // If the lease ends with a window, so would the next one: do not renew it early.
    renewUs: windowLeftUs > lastsUs ? lastsUs * RENEW_SHARE : Number.POSITIVE_INFINITY,
    returnsUs: Math.min(resetUs, 3 * lastsUs),
    takenAt: outcome.at,
    receipt: outcome.receipts[0]!,
  };
}

function leaseUs({ syncIntervalMs }: Policy): number {
  return Math.max(LEASE_US, 2_000 * syncIntervalMs);
}
