// Rule 6. Most keys stay far below their limit, so the peers do not need their counts. With `maxOvershoot`, each node
// gives each key a small credit. Units on credit count in this node's store, and are never reported.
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

/** The table takes 4 MiB, but at most this part of the store's memory. */
const MAX_FILL = 1 / 16;
const MAX_SLOTS = 2 ** 19;

/** Returns the credit of an unused key on this node. Before a node has joined, it may not have counted its peers. */
export function maxCreditOf({ cluster }: NodeContext, policy: Policy): number {
  if (!policy.takesCredit || !cluster.hasJoined) return 0;
  return computeMaxCredit(policy, groupOf(policy, cluster).nodes);
}

/** The credit of all keys, in a table of fixed size. Keys in one slot share a credit, so they are reported sooner. */
export class Credit {
  readonly #context: NodeContext;
  readonly #slots: number;
  /** By slot: when the credit is full again (GCRA), by the steady clock. Allocated at its first use. */
  #fullAt: Float64Array | undefined;

  constructor(context: NodeContext, maxBytes: number) {
    this.#context = context;
    const fitting = Math.ceil((MAX_FILL * maxBytes) / Float64Array.BYTES_PER_ELEMENT);
    this.#slots = Math.min(fitting, MAX_SLOTS);
  }

  /** Takes a cost from the credit of a key. Returns false if the cost must be reported instead. */
  take(policy: Policy, key: string, cost: number): boolean {
    const maxCredit = maxCreditOf(this.#context, policy);
    if (cost > maxCredit) return false;
    const { keys, cluster, steady } = this.#context;
    const now = steady();
    const active = keys.find(policy.name, key)?.active;
    if (active !== undefined && now < active.overUntil) return false;
    this.#fullAt ??= this.#allocate();
    const slot = hash(key, hash(policy.name, 0)) % this.#slots;
    const rate = computeCreditRate(policy, groupOf(policy, cluster).nodes);
    const untilFullUs = Math.max(this.#fullAt[slot]! - now, 0) + cost / rate;
    if (Math.round(untilFullUs) > Math.round(maxCredit / rate)) return false;
    this.#fullAt[slot] = now + untilFullUs;
    return true;
  }

  #allocate(): Float64Array {
    const table = new Float64Array(this.#slots);
    this.#context.store.keys.usage.bytes += table.byteLength;
    return table;
  }
}

/** FNV-1a. Its low bits are weak, so the high ones are folded into them. */
function hash(string: string, seed: number): number {
  const value = fnv1a(string, seed);
  return (value ^ (value >>> 15)) >>> 0;
}
