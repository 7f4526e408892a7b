// The check that a ping sends. It writes, as other checks do: a Redis that answers PING may be loading, read-only or
// full, or may lack scripts or the permissions that the policies need.

import { concurrency } from "../../algorithms/concurrency/definition.ts";
import { fixedWindow } from "../../algorithms/fixed-window/definition.ts";
import { slidingLog } from "../../algorithms/sliding-log/definition.ts";
import { createPolicy, type Policy } from "../../policy/policy.ts";
import { ScriptBatch } from "./batch.ts";
import type { Pending } from "./command.ts";

const PLAIN = fixedWindow({ limit: 1_000_000_000, window: "1s" });
/** Algorithms that need Redis commands of their own. */
const OTHERS = [
  slidingLog({ limit: 1_000_000, window: "1s" }),
  concurrency({ limit: 1_000_000, ttl: "1s" }),
];

export class Probe {
  #policy = createPolicy("ping", { limits: [PLAIN] });
  readonly #used = new Set<string>();

  /** Adds the algorithms of a policy to later probes. */
  use({ limits }: Policy): void {
    for (const { algorithm } of limits) this.#used.add(algorithm);
    const others = OTHERS.filter(({ algorithm }) => this.#used.has(algorithm));
    this.#policy = createPolicy("ping", { limits: [PLAIN, ...others] });
  }

  /** Returns the call for a check of the Redis key `name`. */
  write(sha: string, name: string): string[] {
    const batch = new ScriptBatch(() => name);
    const policy = this.#policy;
    const take = {
      kind: "take",
      parts: [{ policy, key: "", cost: 1 }],
      permit: "ping",
      freshPermit: true,
    } as const;
    const pending: Partial<Pending> = policy.hasPermits
      ? { command: take }
      : { cost: 1, consume: true };
    // Its answer is never read.
    batch.add(policy, "", pending as Pending);
    return batch.write(sha, 0);
  }
}
