// Counts the units that other nodes admitted: the difference between the new and the old total of a register.

import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { MAX_LIMITS } from "../../algorithms/limits.ts";
import type { Policy } from "../../policy/policy.ts";
import type { NodeContext } from "./node-context.ts";
import type { CountedKey, Register, WindowCount } from "./register.ts";
import { createRemoteUnits, isWindow, windowStart } from "./remote-units.ts";
import type { PreviousCount } from "./replica.ts";

/** Adds the units of other nodes to the store of this one. */
export class RemoteUsage {
  /** Units beyond the largest possible debt, in total. They are never repaid. */
  forgivenUnits = 0;
  readonly #context: NodeContext;
  readonly #units = createRemoteUnits(MAX_LIMITS);
  readonly #used = new Float64Array(MAX_LIMITS);
  /** When the present message arrived, by the store's clock and by the steady clock. */
  #now = 0;
  #steadyNow = 0;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Starts a message. Call it before the first register. */
  startMessage(): void {
    this.#now = this.#context.wall();
    this.#steadyNow = this.#context.steady();
  }

  /** Counts the units by which a register has changed. */
  add(register: Register, previous: PreviousCount): void {
    const { policyOf, basePolicyOf } = this.#context;
    const isReset = !previous.isInitial && register.resets > previous.resets;
    // A blocked or unlimited key has no limits, but a reset must clear its earlier counts.
    const policy = policyOf(register.key) ?? (isReset ? basePolicyOf(register.key) : undefined);
    if (policy === undefined) return;
    if (!this.#isShared(register, policy)) return;
    if (previous.isInitial) this.#addLevels(register, policy);
    else this.#addDifference(register, policy, previous);
  }

  /**
   * Counts forgiven units again after the limits of a key changed. The levels show how many of them are still in use.
   * Levels may refer to old limits: 100% of 10 is not 100% of 1,000. So no more than the forgiven units are added.
   */
  restoreForgiven(key: CountedKey, policy: Policy): void {
    const { forgiven } = key;
    if (forgiven === 0) return;
    key.forgiven = 0;
    this.startMessage();
    for (const register of key.registers) {
      if (this.#isShared(register, policy)) this.#addLevels(register, policy, forgiven);
    }
  }

  /** Whether the limits of a policy include the node of a register. */
  #isShared({ node }: Register, policy: Policy): boolean {
    return !policy.isRegional || node.region === this.#context.region;
  }

  /** For a node that is new here: its total includes old units, so take over the levels of the key instead. */
  #addLevels(register: Register, policy: Policy, most = Number.POSITIVE_INFINITY): void {
    const ageUs = Math.max(this.#steadyNow - register.updatedAt, 0);
    let window = 0;
    policy.limits.forEach((limit, index) => {
      let used = (register.levelOf(index) * limit.limit) / 100;
      if (isWindow(limit)) {
        const remote = register.windows[window++];
        if (remote === undefined || this.#windowDistance(limit, remote) !== 0) used = 0;
      }
      this.#used[index] = used;
    });
    this.#context.store.raiseUsage(policy, register.key, { used: this.#used, ageUs, most });
  }

  #addDifference(register: Register, policy: Policy, previous: PreviousCount): void {
    const { store } = this.#context;
    const { key } = register;
    let units = register.units - previous.units;
    if (register.resets > previous.resets) {
      store.run({ kind: "reset", part: { policy, key: key.name, cost: 0 } });
      units = register.units;
    }
    // While the node was unreachable, units were charged for it by presumption. Do not charge them twice.
    if (register.node.isStale && units > 0) {
      const presumed = Math.min(key.presumed, units);
      key.presumed -= presumed;
      units -= presumed;
    }
    if (units === 0) return;
    this.#assignToWindows(register, policy, units);
    const forgiven = store.addRemoteUnits(policy, key, this.#units, this.#now);
    this.forgivenUnits += forgiven;
    key.forgiven = forgiven === 0 ? 0 : key.forgiven + forgiven;
    // The remaining units change by a full limit and a full debt at most, however large the total is.
    const most = 2 * policy.limits.reduce((largest, { limit }) => Math.max(largest, limit), 0);
    key.expectedRemaining -= Math.min(Math.max(units, -most), most);
  }

  /** Assigns units to the windows in which they were admitted. */
  #assignToWindows({ windows }: Register, policy: Policy, units: number): void {
    const { present, before } = this.#units;
    let window = 0;
    for (let index = 0; index < policy.limits.length; index += 1) {
      present[index] = units;
      before[index] = 0;
      const limit = policy.limits[index]!;
      if (!isWindow(limit)) continue;
      const remote = windows[window++];
      if (remote === undefined) continue;
      const distance = this.#windowDistance(limit, remote);
      // A refund belongs to the present window.
      const inPresent = units < 0 ? units : Math.min(units, remote.present);
      if (distance === 0) {
        present[index] = inPresent;
        before[index] = Math.min(Math.max(units - inPresent, 0), remote.before);
      } else if (distance < 0) {
        present[index] = 0;
        before[index] = distance === -1 ? inPresent : 0;
      }
    }
  }

  /**
   * Returns the distance from the present window here to another node's window: 0 for the same, -1 for the one before.
   * Rounded, since the nodes' clocks differ.
   */
  #windowDistance(limit: CompiledLimit, remote: WindowCount): number {
    const startedAt = this.#now - (this.#steadyNow - remote.startedAt);
    return Math.round((startedAt - windowStart(limit, this.#now)) / limit.windowUs);
  }
}
