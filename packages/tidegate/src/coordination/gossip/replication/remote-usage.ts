// Counts the units that other nodes allowed: the difference between the new and the old total of a register.

import { type CompiledLimit, consumed } from "../../../algorithms/dispatch.ts";
import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { stateOfLimit } from "../../../algorithms/state.ts";
import { findCrossings, type KeyLevels } from "../../../policy/crossings.ts";
import type { Policy } from "../../../policy/policy.ts";
import { type InternalTelemetry, reportCrossed } from "../../../ports/telemetry.ts";
import { unitsAfter } from "../counts/cut.ts";
import { type NodeContext, sharesCount } from "../counts/node-context.ts";
import { type ActiveKey, type CountedKey, type Register, registersOf } from "../counts/register.ts";
import {
  assignToWindows,
  type Charge,
  chargeOfPresent,
  createRemoteUnits,
  isWindow,
} from "../counts/remote-units.ts";
import type { PreviousCount } from "./replica.ts";

/** Adds the units of other nodes to the store of this one. */
export class RemoteUsage {
  /** Units beyond the largest possible debt, in total. They are never repaid. */
  forgivenUnits = 0;
  readonly #context: NodeContext;
  readonly #telemetry: InternalTelemetry | undefined;
  readonly #units = createRemoteUnits(MAX_LIMITS);
  /** When the present message arrived. */
  readonly #moment = { now: 0, steadyNow: 0 };
  /** The refunds of the present message. */
  readonly #refunds = new Map<CountedKey, Charge[]>();

  constructor(context: NodeContext, telemetry?: InternalTelemetry) {
    this.#telemetry = telemetry;
    this.#context = context;
  }

  /** Starts a message. Call it before the first register. */
  startMessage(): void {
    this.#moment.now = this.#context.wall();
    this.#moment.steadyNow = this.#context.steady();
  }

  /**
   * Counts the units by which a register has changed. Returns false if this node does not have its policy.
   * @param isReset whether the cut of its key has changed too.
   */
  add(register: Register, previous: PreviousCount, isReset = false): boolean {
    const { key, node } = register;
    const policy = this.#context.policyOf(key);
    if (policy === undefined) return false;
    if (!sharesCount(this.#context, policy, node)) return true;
    if (isReset) this.#recount(register, previous, policy);
    const units =
      unitsAfter(key.cleared, node.instance, register) -
      unitsAfter(key.cleared, node.instance, previous);
    if (units >= 0) this.#addUnits(register, policy, units, previous.isInitial);
    else this.#refunds.set(key, [...(this.#refunds.get(key) ?? []), { source: register, units }]);
    return true;
  }

  /** Ends a message. Its refunds come last: a count stops at 0, so a refund before its units would be lost. */
  endMessage(): void {
    const { store, policyOf } = this.#context;
    for (const [key, refunds] of this.#refunds) {
      const policy = policyOf(key);
      if (policy === undefined) continue;
      for (const { source, units } of refunds) {
        assignToWindows(policy.limits, source, units, this.#moment, this.#units);
        store.addRemoteUnits(policy, key, this.#units, this.#moment.now);
        if (key.active !== undefined) expectCharge(key.active, policy, units);
      }
    }
    this.#refunds.clear();
  }

  /** Replaces the count of a key by the units after its cut. The change of the `updated` register is left out. */
  #recount(updated: Register, previous: PreviousCount, policy: Policy): void {
    const { store } = this.#context;
    const { key } = updated;
    const { limits } = policy;
    key.active?.reset();
    const unpublished = key.active?.unpublished ?? 0;
    const charges = [chargeOfPresent(unpublished)];
    let refunded = Math.max(-unpublished, 0);
    for (const source of registersOf(key)) {
      if (!sharesCount(this.#context, policy, source.node)) continue;
      const total = source === updated ? previous : source;
      const units = unitsAfter(key.cleared, source.node.instance, total);
      charges.push({ source, units });
      refunded -= Math.min(units, unitsAfter(previous.cleared, source.node.instance, total), 0);
    }
    this.#refunds.set(
      key,
      charges.filter(({ units }) => units < 0),
    );
    // Totals do not show how far a bucket has refilled. So cap the recount at the units that the bucket would have in
    // use now if there had been no refunds.
    const state = store.stateOf(policy, key);
    const room = limits.map(
      (limit, index) =>
        refunded + (state ? consumed(limit, stateOfLimit(limits, state, index)) : 0),
    );
    store.run({ kind: "reset", part: { policy, key: key.name, cost: 0 } });
    for (const { source, units } of charges) {
      if (units <= 0) continue;
      assignToWindows(limits, source, units, this.#moment, this.#units);
      for (const [index, limit] of limits.entries()) {
        if (isWindow(limit)) continue;
        this.#units.present[index] = Math.min(units, room[index]!);
        room[index]! -= this.#units.present[index];
      }
      store.addRemoteUnits(policy, key, this.#units, this.#moment.now);
    }
  }

  /**
   * Counts forgiven units again after the limits of a key changed. The levels show how many of them are still in use.
   * Levels may refer to old limits: 100% of 10 is not 100% of 1,000. So no more than the forgiven units are added.
   */
  restoreForgiven(key: ActiveKey, policy: Policy): void {
    const { forgiven: max, forgivenOf: register, counted } = key;
    if (register === undefined) return;
    key.forgiven = 0;
    key.forgivenOf = undefined;
    this.startMessage();
    const { store } = this.#context;
    const state = store.stateOf(policy, counted);
    this.#units.before.fill(0);
    policy.limits.forEach((limit, index) => {
      const used = state ? consumed(limit, stateOfLimit(policy.limits, state, index)) : 0;
      const units = Math.ceil(this.#inUse(register, policy, index)) - used;
      this.#units.present[index] = isWindow(limit) ? 0 : Math.min(Math.max(units, 0), max);
    });
    store.addRemoteUnits(policy, counted, this.#units);
  }

  #addUnits(register: Register, policy: Policy, grown: number, isInitial: boolean): void {
    const { store, keys, retentionUs } = this.#context;
    const { key, node } = register;
    let { active } = key;
    let units = grown;
    // While the node was unreachable, units were charged for it by presumption. Do not charge them twice.
    if (active !== undefined && node.isStale && units > 0) {
      const presumed = Math.min(active.partition.presumed, units);
      active.partition.presumed -= presumed;
      units -= presumed;
    }
    if (units === 0) return;
    assignToWindows(policy.limits, register, units, this.#moment, this.#units);
    const isLate = node.isUnreachable && this.#moment.steadyNow - node.asOf > retentionUs;
    if (units > 0 && (isInitial || isLate)) this.#leaveOutRefilled(register, policy, isInitial);
    const before = policy.thresholds && this.#levelsOf(policy, key.name);
    const forgiven = store.addRemoteUnits(policy, key, this.#units, this.#moment.now);
    this.forgivenUnits += forgiven;
    if (before) {
      const part = { policy, key: key.name, cost: 0 };
      const stateOf = () => store.commands.keys.peek(part, 0, this.#moment.now).state;
      const crossed = findCrossings(part, before, this.#levelsOf(policy, key.name), stateOf);
      reportCrossed(this.#telemetry, { crossed });
    }
    const isLost = forgiven > 0 && !policy.limits.every(isWindow);
    if (isLost && !keys.isFull) active = keys.activate(key.policyName, key.name);
    if (active === undefined) return;
    active.forgiven = isLost ? active.forgiven + forgiven : 0;
    active.forgivenOf = isLost ? register : undefined;
    expectCharge(active, policy, units);
  }

  #levelsOf(policy: Policy, key: string): KeyLevels {
    return this.#context.store.commands.keys.levelsOf({ policy, key, cost: 0 }, this.#moment.now);
  }

  /**
   * Removes the units that a bucket has refilled already, because late units may have been allowed over hours. It keeps
   * the units that the writer still has in use, or those that exceed the refill since the last contact, whichever is
   * more. If the writer's bucket is used up, all units count and become a debt.
   */
  #leaveOutRefilled(register: Register, policy: Policy, isInitial: boolean): void {
    const { present } = this.#units;
    policy.limits.forEach((limit, index) => {
      if (isWindow(limit)) return;
      const inUse = this.#inUse(register, policy, index);
      if ((register.findLevel(policy, index) ?? 0) >= 100 && inUse > 0 && !isInitial) return;
      const unreturned = present[index]! - this.#refillSince(limit, register.node.asOf);
      present[index] = Math.min(present[index]!, Math.ceil(Math.max(inUse, unreturned, 0)));
    });
  }

  /** Returns the units of a bucket that are still in use, by the level in a register. */
  #inUse(register: Register, policy: Policy, index: number): number {
    const limit = policy.limits[index]!;
    const used = ((register.findLevel(policy, index) ?? 0) * limit.limit) / 100;
    return used - this.#refillSince(limit, register.updatedAt);
  }

  #refillSince(limit: CompiledLimit, time: number): number {
    const us = Math.max(this.#moment.steadyNow - time, 0);
    return limit.algorithm === "token-bucket" ? (us * limit.units) / limit.periodUs : 0;
  }
}

/**
 * Records another node's charge or refund, so that `partition: share` does not mistake it for a change in the refill.
 */
function expectCharge({ partition }: ActiveKey, { limits }: Policy, units: number): void {
  // The remaining units change by a full limit and a full debt at most, however large the total is.
  const max = 2 * limits.reduce((largest, { limit }) => Math.max(largest, limit), 0);
  partition.expectedRemaining -= Math.min(Math.max(units, -max), max);
}
