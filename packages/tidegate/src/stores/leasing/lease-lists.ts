// Decides a list of parts from leases, all or nothing. A list that lacks units waits for their leases, as a single
// check does. It spends nothing until all parts have their units, so a denied list takes nothing.

import type { Decision } from "../../decision.ts";
import { isNever } from "../../policy/policy.ts";
import type { Clock } from "../../ports/clock.ts";
import { nameOfKey } from "../../ports/parts.ts";
import { type Outcome, type Part, SPLIT_AGAIN } from "../../ports/store.ts";
import type { CallKind, PendingCall } from "../guarded/deadline.ts";
import { uncountedOutcome } from "../guarded/failure-answers.ts";
import type { GuardedStore } from "../guarded/guarded-store.ts";
import { type Lease, MAX_REQUESTS } from "./lease.ts";
import type { LeaseKeeper } from "./lease-keeper.ts";
import type { LeaseWaits } from "./lease-waits.ts";

export interface LeaseListsOptions {
  readonly store: GuardedStore;
  readonly keeper: LeaseKeeper;
  readonly waits: LeaseWaits;
  readonly clock: Clock;
  /** Whether a cost may be admitted without held units. */
  lends(lease: Lease, cost: number, now: number): boolean;
  /** Decides a cost from a lease, and adds `demand` to the demand of its key. */
  decide(lease: Lease, cost: number, now: number, demand: number): Decision | undefined;
  /** Returns the leases of the parts to the store, and lets the store decide. */
  askStore(parts: readonly Part[]): Outcome | Promise<Outcome>;
}

/** Whether leases can decide a take of these parts. */
export function areLeasable(parts: readonly Part[]): boolean {
  return parts.every((part) => {
    const { policy, cost } = part;
    if (!policy.leasable || isNever(policy, cost)) return false;
    // A request of cost 0 is a look, which only the store can answer. A unit of cost 0 needs no answer.
    return cost > 0 || parts.some((one) => one.cost > 0 && nameOfKey(one) === nameOfKey(part));
  });
}

export class LeaseLists {
  readonly #options: LeaseListsOptions;

  constructor(options: LeaseListsOptions) {
    this.#options = options;
  }

  /**
   * Decides a list if memory can. Otherwise it takes nothing, and returns the parts that lack units.
   * @param isNew whether its demand has not been counted yet.
   * @param alone decides the parts that lack units, if the store cannot.
   */
  decide(
    parts: readonly Part[],
    isNew: boolean,
    alone?: (lacking: readonly Part[]) => Outcome,
  ): Outcome | Part[] {
    const { keeper, clock, lends, decide } = this.#options;
    const now = clock.now();
    const leases = parts.map(({ policy, key }) => keeper.leaseOf(policy, key, now));
    const lacking: Part[] = [];
    const shadowed = new Map<string, Decision>();
    const denials = parts.map((part, index) => {
      const lease = leases[index]!;
      if (lease.held.unitsAt(now) >= part.cost || lends(lease, part.cost, now)) return undefined;
      const denial = lease.deny(part.cost, now);
      if (denial === undefined) lacking.push(part);
      else if (denial.shadow) shadowed.set(nameOfKey(part), denial);
      return denial?.allowed === false ? denial : undefined;
    });
    const own = (part: Part, index: number) => {
      // In shadow mode, a key that lacks one unit spends none.
      const denial = part.policy.shadow ? shadowed.get(nameOfKey(part)) : undefined;
      if (denial !== undefined && denial.policy !== part.policy.name) return denial;
      return decide(leases[index]!, part.cost, now, isNew ? part.cost : 0);
    };
    if (denials.some(Boolean)) {
      // The other parts show their numbers, if their leases have any.
      const look = (part: Part, index: number) => {
        return leases[index]!.held.unitsAt(now) >= part.cost
          ? decide(leases[index]!, 0, now, 0)
          : undefined;
      };
      return uncountedOutcome(
        parts.map((part, index) => (denials[index] ? own : look)(part, index)),
        now,
      );
    }
    if (lacking.length === 0) return uncountedOutcome(parts.map(own), now);
    if (alone === undefined) return lacking;
    const { decision, decisions } = alone(lacking);
    const all = parts.map((part, index) => {
      if (lacking.includes(part)) return decisions[lacking.indexOf(part)];
      return decision.allowed ? own(part, index) : undefined;
    });
    return uncountedOutcome(all, now);
  }

  /** Decides a list, and waits for leases if necessary. */
  take(parts: readonly Part[]): Outcome | Promise<Outcome> {
    const { store, keeper, clock } = this.#options;
    const lacking = this.decide(parts, true);
    if (!Array.isArray(lacking)) return lacking;
    const now = clock.now();
    for (const { policy, key, cost } of parts)
      keeper.leaseOf(policy, key, now).demand.requested += cost;
    const first = lacking.find(({ policy, key }) => !store.isAway(policy, key));
    if (first === undefined) return this.#decideAlone(parts);
    const deadlineMs = Math.min(...parts.map(({ policy }) => policy.deadlineMs));
    const call = this.#options.waits.begin(this.#lists, parts, first, deadlineMs);
    if (!call.isOver) this.#wait(call, lacking, deadlineMs);
    return call.answer;
  }

  #decideAlone(parts: readonly Part[], error?: Error): Outcome {
    const alone = (lacking: readonly Part[]) => this.#options.store.takeAlone(lacking, error);
    return this.decide(parts, false, alone) as Outcome;
  }

  readonly #lists: CallKind<readonly Part[], Outcome> = {
    fallback: (parts, error) => this.#decideAlone(parts, error),
    late: (_parts, { decision }) => {
      if (decision.allowed && decision.source === "store") this.#options.store.reportLate(decision);
    },
  };

  /** Makes a list wait for the leases that it lacks, and decides it again after each of their grants. */
  #wait(call: PendingCall<readonly Part[], Outcome>, first: Part[], deadlineMs: number): void {
    const { store, keeper, clock, askStore } = this.#options;
    const parts = call.request;
    const queued = new Set<Part>();
    const requests = new Map(parts.map((part) => [part, { cost: part.cost, requests: 0 }]));
    let isSent = false;
    const proceed = (result: Outcome | Part[]) => {
      if (!Array.isArray(result)) return call.resolve(result);
      const open = result.filter(({ policy, key }) => !store.isAway(policy, key));
      if (open.length === 0) return call.resolve(this.#decideAlone(parts));
      const added = open.filter((part) => !queued.has(part));
      // Grants expire before they arrive, or other requests spend them first.
      isSent = added.some((part) => requests.get(part)!.requests >= MAX_REQUESTS);
      // The store's queue ranks a list by all its keys. Lease requests for a flood's new keys would seem quiet.
      isSent ||=
        (keeper.isCrowded || store.queueOf(open[0]!.policy, open[0]!.key).isFull) &&
        added.some(({ policy, key }) => !keeper.find(policy.name, key)?.isRequested);
      if (isSent && store.split(parts).length > 1) call.reject(SPLIT_AGAIN);
      else if (isSent) call.wait(askStore(parts));
      else for (const part of added) enqueue(part);
    };
    const enqueue = (part: Part) => {
      queued.add(part);
      const waiter = {
        request: requests.get(part)!,
        get isOver() {
          return call.isOver || isSent;
        },
        reject: (error: unknown) => isSent || call.reject(error),
        retry: () => {
          queued.delete(part);
          proceed(this.decide(parts, false));
        },
      };
      keeper.enqueue(keeper.leaseOf(part.policy, part.key, clock.now()), waiter, deadlineMs);
    };
    proceed(first);
  }
}
