// An index of the last change of each target: a policy, or the plan, the override or a grant of one key.

import { canonicalKey } from "tidegate/internal/options";
import { LargeMap } from "tidegate/internal/platform";
import { type Change, type ChangeTarget, inOrder } from "./change.ts";
import { weighEffect } from "./heap-use.ts";

export class LatestChanges {
  /** The heap that the effects of these changes take. Only this class writes it. */
  effectBytes = 0;
  /** By policy, and then by the name of the target. */
  readonly #byPolicy = new Map<string, LargeMap<Change>>();

  get(target: ChangeTarget): Change | undefined {
    return this.#byPolicy.get(target.policy)?.get(nameOfTarget(target));
  }

  inPolicy(policy: string): Iterable<Change> {
    return this.#byPolicy.get(policy)?.values() ?? [];
  }

  policies(): Iterable<string> {
    return this.#byPolicy.keys();
  }

  /** Stores a change, unless its target has a later one. */
  offer(change: Change): void {
    const byTarget = this.#byPolicy.get(change.policy) ?? new LargeMap<Change>();
    const name = nameOfTarget(change);
    const last = byTarget.get(name);
    if (last !== undefined && (last === change || inOrder(change, last) <= 0)) return;

    byTarget.set(name, change);
    this.#byPolicy.set(change.policy, byTarget);
    this.effectBytes += weighEffect(change) - (last === undefined ? 0 : weighEffect(last));
  }

  /** Does nothing unless this very change is the last of its target. */
  delete(change: Change): void {
    const byTarget = this.#byPolicy.get(change.policy);
    const name = nameOfTarget(change);
    if (byTarget?.get(name) !== change) return;

    byTarget.delete(name);
    this.effectBytes -= weighEffect(change);
    if (byTarget.size === 0) this.#byPolicy.delete(change.policy);
  }
}

/** Returns a name that is unique within a policy: "ada" for her plan, "**override ada" for her other override. */
function nameOfTarget({ kind, key = "", slot, grantId }: ChangeTarget): string {
  if (kind === "grant") return `**grant ${JSON.stringify([key, grantId])}`;
  if (slot !== undefined) return `**${kind}-${slot} ${canonicalKey(key)}`;
  // Most targets are plans, so a plan uses the key itself as its name, which saves a string. Other names start with
  // "**" to avoid collisions: only a removal can have such a key.
  return kind === "plan" && !key.startsWith("**")
    ? canonicalKey(key)
    : `**${kind} ${canonicalKey(key)}`;
}
