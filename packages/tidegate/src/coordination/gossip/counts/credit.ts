// Most keys stay far below their limit, so the peers do not need their counts. With `maxOvershoot`, each node gives
// each key a small credit. Units on credit count in this node's store, but are never reported to the peers. This is
// rule 6 of docs/design/gossip-protocol.md.
//
// Example: 100 a minute, `maxOvershoot: 0.25`, five nodes. A node keeps five units of a key to itself, and one more
// every 12 s. It reports the others as usual, and all units of a key that is over its limit.
//
// Source: the local thresholds of R. Keralapura et al., "Communication-Efficient Distributed Monitoring of Thresholded
// Counts" (SIGMOD 2006).

import { fnv1a } from "../../../platform/fnv1a.ts";
import type { Policy } from "../../../policy/policy.ts";
import { computeCreditRate, computeMaxCredit } from "../../../policy/shares/credit-share.ts";
import { groupOf, type NodeContext } from "./node-context.ts";

/** The table takes 4 MiB, but at most a sixteenth of the store's memory. */
const MAX_SLOTS = 2 ** 19;
const MAX_MEMORY_FRACTION = 1 / 16;

/** The credit of all keys, in a hash table of fixed size. Keys that collide share a credit, and are reported sooner. */
export class Credit {
  readonly #context: NodeContext;
  readonly #slotCount: number;
  /**
   * A credit is a token bucket, stored as in GCRA: each slot has the time at which its credit is full again, by the
   * steady clock. The table is allocated at its first use.
   */
  #fullAt: Float64Array | undefined;

  constructor(context: NodeContext, maxBytes: number) {
    this.#context = context;
    const slotsThatFit = Math.ceil(
      (MAX_MEMORY_FRACTION * maxBytes) / Float64Array.BYTES_PER_ELEMENT,
    );
    this.#slotCount = Math.min(slotsThatFit, MAX_SLOTS);
  }

  /** Takes a cost from the credit of a key. Returns false if the cost must be reported instead. */
  take(policy: Policy, key: string, cost: number): boolean {
    const maxCredit = maxCreditOf(this.#context, policy);
    if (cost > maxCredit) return false;

    const { keys, cluster, steady } = this.#context;
    const now = steady();
    const active = keys.find(policy.name, key)?.active;
    if (active?.isOverLimit(now)) return false;

    this.#fullAt ??= this.#allocateTable();
    const slot = hash(key, hash(policy.name, 0)) % this.#slotCount;
    const unitsPerUs = computeCreditRate(policy, groupOf(policy, cluster).nodes);
    const untilFullUs = Math.max(this.#fullAt[slot]! - now, 0) + cost / unitsPerUs;
    // Rounded, so that a floating-point error does not cost the last unit of the credit.
    const exceedsCredit = Math.round(untilFullUs) > Math.round(maxCredit / unitsPerUs);
    if (exceedsCredit) return false;

    this.#fullAt[slot] = now + untilFullUs;
    return true;
  }

  #allocateTable(): Float64Array {
    const table = new Float64Array(this.#slotCount);
    this.#context.store.keys.usage.bytes += table.byteLength;
    return table;
  }
}

/**
 * Returns the credit of an unused key on this node. It depends on the number of nodes, so a node that has not joined
 * the cluster yet gives none.
 */
export function maxCreditOf({ cluster }: NodeContext, policy: Policy): number {
  if (!policy.takesCredit || !cluster.hasJoined) return 0;
  return computeMaxCredit(policy, groupOf(policy, cluster).nodes);
}

/** FNV-1a. Its low bits are weak, so the high ones are folded into them. */
function hash(string: string, seed: number): number {
  const value = fnv1a(string, seed);
  return (value ^ (value >>> 15)) >>> 0;
}
