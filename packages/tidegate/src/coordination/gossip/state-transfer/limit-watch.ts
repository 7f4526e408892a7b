// Notices when this node begins to count under a limit that its peers may have had all along. Say that it has tried a
// daily limit in place of the monthly one, and is rolled back. Its monthly count then lacks the units of the trial,
// although it has missed no message. state-transfer.ts gets them from the peers.

import { keptCounts } from "../../../algorithms/compare-limits.ts";
import type { CompiledLimit } from "../../../algorithms/dispatch.ts";
import type { Policy } from "../../../policy/policy.ts";
import { CountedKey } from "../counts/counted-key.ts";
import type { NodeContext } from "../counts/node-context.ts";

type Limits = readonly CompiledLimit[];

/** A key, with the limits under which it was stored. */
interface StoredKey {
  readonly policy: string;
  readonly key: string;
  readonly limits: Limits;
}

export class LimitWatch {
  readonly #context: NodeContext;
  /** The limits of each policy with counts, as of the last call. */
  readonly #limitsByPolicy = new Map<string, Limits>();
  /** Keys that a file or a peer has supplied, and that were not compared with their present limits yet. */
  readonly #copiedKeys: StoredKey[] = [];

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Call it when a file or a peer has filled the store. One key stands for all that have the same limits. */
  recordCopy(): void {
    for (const { name: policy, table } of this.#context.store.keys.tables()) {
      const keyByLimits = new Map<Limits, string>();
      for (const [slot, key] of table.keys.entries()) {
        if (typeof key === "string") keyByLimits.set(table.limitsOf(slot), key);
      }
      for (const [limits, key] of keyByLimits) {
        this.#copiedKeys.push({ policy, key, limits });
      }
    }
  }

  /** Returns whether a limit that continues no count has come into force since the last call. */
  findNewLimit(): boolean {
    const { store, policyOf, basePolicyOf } = this.#context;
    let isFound = this.#copiedKeys
      .splice(0)
      .some(({ policy, key, limits }) =>
        hasNewLimit(limits, policyOf(new CountedKey(policy, key))),
      );

    for (const { name } of store.keys.tables()) {
      const policy = basePolicyOf(name);
      if (policy === undefined) continue;

      isFound ||= hasNewLimit(this.#limitsByPolicy.get(name) ?? policy.limits, policy);
      this.#limitsByPolicy.set(name, policy.limits);
    }
    return isFound;
  }
}

function hasNewLimit(before: Limits, policy: Policy | undefined): boolean {
  if (policy === undefined || policy.limits === before) return false;
  return keptCounts(before, policy.limits).includes(-1);
}
