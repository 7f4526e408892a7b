// The identity under which a node announces itself to a shared store: an id, and a *roster*, which is the names of its
// policies in one string, such as "api:login". All limiters and connections of the node share it.

import type { RosterCounts } from "../../../ports/shared-store.ts";
import { createSystemId } from "../../../runtime/system.ts";

/** A policy's name cannot contain it. */
const SEPARATOR = ":";

export class Member {
  #id: string;
  /** By policy name: the number of the node's limiters that have the policy. */
  readonly #limitersByPolicy = new Map<string, number>();

  /** By default, the id is drawn with the first policy, since a Cloudflare Worker has no random numbers as it loads. */
  constructor(id = "") {
    this.#id = id;
  }

  get id(): string {
    return this.#id;
  }

  /** The names are sorted, so that the store can count nodes with the same policies together. */
  get roster(): string {
    return [...this.#limitersByPolicy.keys()].sort().join(SEPARATOR);
  }

  get hasPolicies(): boolean {
    return this.#limitersByPolicy.size > 0;
  }

  has(policy: string): boolean {
    return this.#limitersByPolicy.has(policy);
  }

  add(policy: string): void {
    this.#id ||= createSystemId();
    this.#limitersByPolicy.set(policy, this.#limitersWith(policy) + 1);
  }

  /** Undoes one add(). The policy stays in the roster while another limiter has it. */
  remove(policy: string): void {
    const otherLimiters = this.#limitersWith(policy) - 1;
    if (otherLimiters > 0) this.#limitersByPolicy.set(policy, otherLimiters);
    else this.#limitersByPolicy.delete(policy);
  }

  #limitersWith(policy: string): number {
    return this.#limitersByPolicy.get(policy) ?? 0;
  }
}

export type NodesByPolicy = Map<string, number>;

/** For example, 3 nodes with "api:login" and 2 with "api" make 5 for "api" and 3 for "login". */
export function sumByPolicy(rosters: RosterCounts): NodesByPolicy {
  const sums: NodesByPolicy = new Map();
  for (const [roster, nodes] of rosters) {
    for (const policy of roster.split(SEPARATOR)) {
      sums.set(policy, (sums.get(policy) ?? 0) + nodes);
    }
  }
  return sums;
}
