import type { Policy } from "../../policy/policy.ts";

/** The size of a compiled policy in memory, as measured: without its limits, and for each of them. */
const POLICY_BYTES = 1_200;
const LIMIT_BYTES = 600;

/**
 * Adds up the memory of the policies that a collection refers to. Most of its keys share a few policies, but a key with
 * a grant or with limits of its own has one for itself, which only the collection may be keeping alive.
 */
export class PolicyBytes {
  total = 0;
  readonly #references = new Map<Policy, number>();

  add(policy: Policy): void {
    const before = this.#references.get(policy) ?? 0;
    this.#references.set(policy, before + 1);
    if (before === 0) this.total += bytesOf(policy);
  }

  remove(policy: Policy): void {
    const left = this.#references.get(policy)! - 1;
    if (left > 0) {
      this.#references.set(policy, left);
    } else {
      this.#references.delete(policy);
      this.total -= bytesOf(policy);
    }
  }
}

function bytesOf({ limits }: Policy): number {
  return POLICY_BYTES + LIMIT_BYTES * limits.length;
}
