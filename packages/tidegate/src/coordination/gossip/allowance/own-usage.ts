// Counts the requests and the units of this node, so that they can be published to its peers. Each key that gets
// requests here has a record for that, an `ActiveKey`.
//
// The store reports the units that it charges or refunds to a hook, `#onCharge()`. There are two exceptions:
//
// - A single check usually takes a fast path without the hook. `runCheck()` adds whatever the hook has not counted.
// - Units on credit, a small allowance of each key, are never published. `runTake()` makes the hook skip them.

import { consumed } from "../../../algorithms/dispatch.ts";
import { type State, stateOfLimit } from "../../../algorithms/state/state.ts";
import type { Decision } from "../../../decisions/decision.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { Outcome, Part, TakeCommand } from "../../../ports/store.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";
import type { ActiveKey } from "../counts/counted-key.ts";
import type { NodeContext } from "../counts/node-context.ts";
import { clampWindows, startWindows } from "../replication/own-windows.ts";
import { evictKeys } from "./eviction.ts";
import type { KeyPolicies } from "./key-policies.ts";
import { passingFractionOf } from "./thinning.ts";

export class OwnUsage {
  readonly #context: NodeContext;
  readonly #policies: KeyPolicies;
  readonly #telemetry: InternalTelemetry | undefined;
  /** Set while `runTake()` runs. Units on credit are never published, so the hook ignores these parts. */
  #partsOnCredit: readonly Part[] = [];

  constructor(
    context: NodeContext,
    policies: KeyPolicies,
    telemetry: InternalTelemetry | undefined,
  ) {
    this.#context = context;
    this.#policies = policies;
    this.#telemetry = telemetry;
    context.store.commands.steps.observeCharges({
      onCharge: (policy, key, units) => this.#onCharge(policy, key, units),
      usedOf: usedOfLongestLimit,
    });
  }

  /** Returns the record of a key, under the given limits. A new record may evict those of other keys. */
  activate(policy: Policy, name: string): ActiveKey {
    const { keys, store } = this.#context;
    let key = keys.find(policy.name, name)?.active;
    if (key === undefined) {
      evictKeys(this.#context, this.#telemetry);
      key = keys.activate(policy.name, name);
      // The record counts against the store's memory too.
      store.trimToFit(policy, store.now());
    }

    if (key.counted.policy !== policy) {
      this.#policies.apply(key.counted, policy);
    }
    return key;
  }

  /** Lets the store decide a check, and counts its cost if it is allowed. */
  runCheck(part: Part, key: ActiveKey): Decision {
    const unitsBefore = key.units;
    const decision = this.#context.store.check(part);
    if (decision.allowed && !decision.shadow) {
      // This is 0 on the fast path. The store leaves that path for thresholds, or to convert the key to other limits.
      const countedByHook = key.units - unitsBefore;
      key.spend(part.cost - countedByHook);
    }
    return decision;
  }

  /** Lets the store decide a take, and counts the units of all its parts except those on credit. */
  runTake(command: TakeCommand, partsOnCredit: readonly Part[]): Outcome {
    this.#partsOnCredit = partsOnCredit;
    try {
      return this.#context.store.run(command);
    } finally {
      this.#partsOnCredit = [];
    }
  }

  /** @param units below 0 for a refund. */
  #onCharge(policy: Policy, name: string, units: number): void {
    if (this.#partsOnCredit.some((part) => part.policy === policy && part.key === name)) return;
    const context = this.#context;

    // The store is in the middle of a command, so no key may be evicted now. Add the record without making room.
    const key = context.keys.activate(policy.name, name);
    key.demand.markBusy();

    // If a reservation is settled, `policy` has the limits from when it was made. They may have changed since.
    const presentPolicy = this.#policies.update(key.counted) ?? policy;
    startWindows(context, key, presentPolicy);
    key.spend(units);

    if (units < 0) {
      // Refunded units are no demand. If only a third of the requests passed, the denied ones would have been refunded
      // too, so the demand falls by three times the refund.
      key.demand.add(units / passingFractionOf(key));
    }
    clampWindows(key);
  }
}

/**
 * The store measures a refund by the fall of this number. Peers get a single count for all limits, so we use the one
 * with the longest window, where an error would last longest.
 */
function usedOfLongestLimit({ limits }: Policy, state: State): number {
  const longest = limits.reduce((max, limit) => (limit.windowUs > max.windowUs ? limit : max));
  return consumed(longest, stateOfLimit(limits, state, limits.indexOf(longest)));
}
