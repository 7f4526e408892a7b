// The coordination "hybrid": this node decides in its memory, with units that the shared store has leased to it.

import { sameRules } from "../../algorithms/changed-limits.ts";
import type { Decision } from "../../decisions/decision.ts";
import { isNever, type Policy } from "../../policy/policy.ts";
import type { Clock, SteadyClock } from "../../ports/clock.ts";
import { isPlainTake, partsOf } from "../../ports/parts.ts";
import type { Command, Outcome, Part, TakeCommand } from "../../ports/store.ts";
import type { GuardedStore } from "../central/guarded-store.ts";
import type { Lease } from "./lease.ts";
import { isSlow, LeaseKeeper, type LeaseKeeperOptions } from "./lease-keeper.ts";
import { areLeasable, LeaseLists } from "./lease-lists.ts";
import { LeaseWaits } from "./lease-waits.ts";

export interface LeasingStoreOptions extends LeaseKeeperOptions {
  readonly clock: SteadyClock;
}

/**
 * Takes units from the shared store in advance, and spends them from memory. The store debits a lease when it grants
 * it, so all nodes together cannot exceed the limit. The price is the opposite error: a node may deny a request
 * while another node holds units that it does not need.
 *
 * For example, the store decides the first two checks of a key on node A, which leaves 100 units. The third follows
 * at once, so it waits for a lease. Suppose that the store grants 25 (algorithms/lease.ts has the rule), which leaves
 * 75 for all nodes. A decides the next checks by subtraction, and requests more before its units run out. If the
 * traffic ends after 10 of them, A returns the other 15. If A crashes, they stay taken until the limit restores them.
 *
 * Calls that a lease cannot decide go to the GuardedStore below. docs/coordination.md describes the protocol.
 */
export class LeasingStore {
  readonly #store: GuardedStore;
  readonly #clock: Clock;
  readonly #keeper: LeaseKeeper;
  readonly #waits: LeaseWaits;
  readonly #lists: LeaseLists;

  constructor(options: LeasingStoreOptions) {
    const { store, clock } = options;
    this.#store = store;
    // Leases use steady time: after a step back of the wall clock, a lease could be spent in the next window.
    this.#clock = { now: clock.steady.bind(clock) };
    this.#keeper = new LeaseKeeper({ ...options, clock: this.#clock });
    this.#waits = new LeaseWaits(this.#keeper, { ...options, clock: this.#clock });
    this.#lists = new LeaseLists({
      store,
      keeper: this.#keeper,
      waits: this.#waits,
      clock: this.#clock,
      decide: (lease, cost, now, demand) =>
        cost === 0 ? lease.peek(now) : this.#spend(lease, cost, now, demand),
      askStore: (parts) => this.askStore({ kind: "take", parts }),
    });
  }

  decide(
    policy: Policy,
    key: string,
    cost: number,
    consume: boolean,
    maxQueueMs?: number,
  ): Decision | Promise<Decision> {
    if (!consume || cost === 0) return this.#peek({ policy, key, cost, maxQueueMs }, consume);
    return this.decideNow(policy, key, cost) ?? this.#ask({ policy, key, cost, maxQueueMs });
  }

  /** Decides from the lease of a key. */
  decideNow(policy: Policy, key: string, cost: number): Decision | undefined {
    if (!policy.leasable || cost === 0) return undefined;
    const now = this.#clock.now();
    return this.#spend(this.#keeper.getOrCreateLease(policy, key, now), cost, now, cost);
  }

  /** @param demand units to add to the key's demand if the lease decides; 0 after a wait, which counted them. */
  #spend(lease: Lease, cost: number, now: number, demand: number): Decision | undefined {
    const { held } = lease;
    if (!held.spend(cost, now)) return this.#decideBeyond(lease, cost, now, demand);
    if (demand > 0) lease.demand.add(demand, now);
    // Only new demand renews a lease: a grant that a waiting list uses up may be all that the key needs.
    if (held.isLow(now) && lease.isBusy && demand > 0) this.#keeper.renew(lease, now);
    return lease.allowed(now);
  }

  takeNow(parts: readonly Part[]): Outcome | undefined {
    return areLeasable(parts) ? this.#lists.takeNow(parts) : undefined;
  }

  /** Lets the store decide a take. */
  askStore(command: TakeCommand): Outcome | Promise<Outcome> {
    const now = this.#clock.now();
    // Sent first, because the store may need the units of these leases to allow the request.
    for (const { policy, key } of command.parts) this.#giveBack(policy, key, now);
    const isOnlySlow = ({ policy, key }: Part) => this.#store.circuitOf(policy, key).isOnlySlow;
    if (isPlainTake(command) && command.parts.some(isOnlySlow))
      return this.#store.takeAlone(command.parts);
    return this.#store.run(command);
  }

  async run(command: Command): Promise<Outcome> {
    if (command.kind === "reset" || command.kind === "block" || command.kind === "unblock")
      return this.#endLease(command);
    if (command.kind === "usage") return this.#store.run(command);
    if (command.kind === "take") {
      const isLeased = isPlainTake(command) && areLeasable(command.parts);
      return isLeased ? this.#lists.take(command.parts) : this.askStore(command);
    }
    try {
      return await this.#store.run(command);
    } finally {
      // The units that came back may allow a request that was denied before. In an outage, none came back.
      for (const { policy, key } of partsOf(command))
        if (!this.#store.isDown(policy, key)) this.#keeper.find(policy.name, key)?.endBackoff();
    }
  }

  /** Gives up the lease of a key. A reset of all limits clears its units; otherwise they go back to the store. */
  async #endLease(
    command: Extract<Command, { kind: "reset" | "block" | "unblock" }>,
  ): Promise<Outcome> {
    const { policy, key } = command.part;
    const end = this.#keeper.beginReset(policy.name, key);
    let isCleared = false;
    try {
      const outcome = await this.#store.run(command);
      const isWholeReset = command.kind === "reset" && command.only === undefined;
      isCleared = isWholeReset && outcome.decision.source !== "fallback";
      return outcome;
    } finally {
      end(isCleared);
    }
  }

  split<P extends Part>(parts: readonly P[], isPlain = false): readonly (readonly P[])[] {
    return isPlain && areLeasable(parts) ? [parts] : this.#store.split(parts);
  }

  /** Returns all leases to the store. */
  close(): Promise<void> {
    return this.#keeper.close();
  }

  /**
   * Decides a request that takes nothing. Asks the store, and adds the units leased to this node, which the store has
   * counted as taken.
   */
  async #peek({ policy, key, cost, maxQueueMs }: Part, consume: boolean): Promise<Decision> {
    const lease = this.#keeper.find(policy.name, key);
    // A lease under other rules may have been debited from other counts. One under larger limits may exceed these.
    const isOwn =
      lease !== undefined &&
      sameRules(lease.policy.limits, policy.limits) &&
      lease.policy.limits.every(({ limit }, index) => limit <= policy.limits[index]!.limit);
    const held = isOwn ? lease.held.unitsAt(this.#clock.now()) : 0;
    const missing = isNever(policy, cost) ? cost : Math.max(cost - held, 0);
    const decision = await this.#store.decide(policy, key, missing, consume, maxQueueMs);
    if (held === 0 || decision.source !== "store" || decision.limit === 0) return decision;
    const whole = addHeld(decision, held);
    if (whole.limits === undefined) return whole;
    return { ...whole, limits: whole.limits.map((limit) => addHeld(limit, held)) };
  }

  #giveBack(policy: Policy, key: string, now: number): void {
    const lease = this.#keeper.find(policy.name, key);
    if (lease !== undefined) this.#keeper.giveBack(lease, now);
  }

  /** Decides a cost that exceeds the held units. Undefined if only the store can. */
  #decideBeyond(lease: Lease, cost: number, now: number, demand: number): Decision | undefined {
    if (isNever(lease.policy, cost)) return undefined;
    const decision = lease.deny(cost, now) ?? this.#cachedDenial(lease, cost, now);
    if (decision === undefined) return undefined;
    // A slow limit's leases would hold only a unit or two, so treat the key as rare: cached denials are cheaper.
    if (isSlow(lease.policy, decision.limitName) && !decision.onlyHeld) lease.demand.forgetPeak();
    if (demand > 0) lease.demand.add(demand, now);
    if (!this.#keeper.isRare(lease, now)) this.#keeper.renew(lease, now);
    return decision;
  }

  #cachedDenial(lease: Lease, cost: number, now: number): Decision | undefined {
    const { policy, key } = lease;
    if (!this.#keeper.isRare(lease, now) || this.#store.isDown(policy, key)) return undefined;
    const denial = this.#store.decideNow(policy, key, cost);
    if (!denial?.onlyHeld) return denial;
    // Other nodes hold the units. A lease gets them as soon as they are back, while a cached denial would last.
    lease.demand.peak = Number.POSITIVE_INFINITY;
    return undefined;
  }

  /** Requests units for a check, or lets the store decide it if a lease cannot. */
  #ask(part: Part): Decision | Promise<Decision> {
    const { policy, key, cost } = part;
    const now = this.#clock.now();
    if (!policy.leasable) this.#giveBack(policy, key, now);
    if (!policy.leasable || isNever(policy, cost)) return this.#store.check(part);
    const lease = this.#keeper.getOrCreateLease(policy, key, now);
    lease.demand.add(cost, now);
    return this.#keeper.isRare(lease, now)
      ? this.#store.check(part)
      : this.#waits.wait(lease, part);
  }
}

/** Adds the units that this node holds to those that remain in the store. */
function addHeld<Numbers extends Pick<Decision, "limit" | "remaining">>(
  numbers: Numbers,
  held: number,
): Numbers {
  return { ...numbers, remaining: Math.min(numbers.limit, numbers.remaining + held) };
}
