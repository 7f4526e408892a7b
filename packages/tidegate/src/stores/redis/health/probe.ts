// The check that a ping sends. It writes, as other checks do: a Redis that answers PING may be loading, read-only or
// full, or may lack scripts or the permissions that the policies need.

import { concurrency } from "../../../algorithms/concurrency/definition.ts";
import { fixedWindow } from "../../../algorithms/fixed-window/definition.ts";
import { slidingLog } from "../../../algorithms/sliding-log/definition.ts";
import { createPolicy, type Policy } from "../../../policy/policy.ts";
import { ScriptBatch } from "../protocol/batch.ts";
import type { Pending } from "../protocol/command.ts";

const PLAIN = createPolicy("ping", { limits: [fixedWindow({ limit: 1e9, window: "1s" })] });
/** Algorithms that need Redis commands of their own. */
const OTHERS = [
  slidingLog({ limit: 1_000_000, window: "1s" }),
  concurrency({ limit: 1_000_000, ttl: "1s" }),
];

export class Probe {
  /** The first take creates its key, and the second overwrites it, with another Redis command. */
  #policies = [PLAIN, PLAIN];
  readonly #used = new Set<string>();

  /** Adds the algorithms of a policy to later probes. */
  use({ limits }: Policy): void {
    for (const { algorithm } of limits) this.#used.add(algorithm);
    const others = OTHERS.filter(({ algorithm }) => this.#used.has(algorithm));
    if (others.length > 0)
      this.#policies = [PLAIN, PLAIN, createPolicy("others", { limits: others })];
  }

  /** Returns the call. Its Redis keys begin with `name`. */
  write(sha: string, name: string): string[] {
    const batch = new ScriptBatch((policy) => (policy === PLAIN.name ? name : `${name}:${policy}`));
    for (const policy of this.#policies) {
      const parts = [{ policy, key: "", cost: 1 }];
      const permit = policy.hasPermits ? "ping" : "";
      const pending: Partial<Pending> = {
        command: { kind: "take", parts, permit, freshPermit: policy.hasPermits },
      };
      // Its answer is never read.
      batch.add(policy, "", pending as Pending);
    }
    return batch.write(sha, 0);
  }
}
