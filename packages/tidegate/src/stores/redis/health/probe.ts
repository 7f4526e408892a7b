// Builds the script call that a ping sends: a real check, under limits that it never reaches. Redis' own PING would
// prove too little. A server that answers it may be loading, read-only or full, or may lack scripts or the permissions
// that the policies need.

import { concurrency } from "../../../algorithms/concurrency/definition.ts";
import { fixedWindow } from "../../../algorithms/fixed-window/definition.ts";
import { slidingLog } from "../../../algorithms/sliding-log/definition.ts";
import { createPolicy, type Policy } from "../../../policy/policy.ts";
import { ScriptBatch } from "../protocol/batch.ts";
import type { Pending } from "../protocol/command.ts";

const PLAIN = createPolicy("ping", { limits: [fixedWindow({ limit: 1e9, window: "1s" })] });
/** The algorithms that need further Redis commands, and so further permissions. */
const SPECIAL_LIMITS = [
  slidingLog({ limit: 1_000_000, window: "1s" }),
  concurrency({ limit: 1_000_000, ttl: "1s" }),
];

export class Probe {
  /** PLAIN stands twice: the first take creates its key, and the second overwrites it with another Redis command. */
  #policies = [PLAIN, PLAIN];
  readonly #usedAlgorithms = new Set<string>();

  /** Adds the algorithms of a policy to later probes. */
  use({ limits }: Policy): void {
    for (const { algorithm } of limits) this.#usedAlgorithms.add(algorithm);

    const special = SPECIAL_LIMITS.filter(({ algorithm }) => this.#usedAlgorithms.has(algorithm));
    if (special.length > 0) {
      this.#policies = [PLAIN, PLAIN, createPolicy("others", { limits: special })];
    }
  }

  /** Returns the arguments of the call. All its Redis keys begin with `redisKey`. */
  write(sha: string, redisKey: string): string[] {
    const nameOf = (policy: string) => (policy === PLAIN.name ? redisKey : `${redisKey}:${policy}`);
    const batch = new ScriptBatch(nameOf);

    for (const policy of this.#policies) {
      const parts = [{ policy, key: "", cost: 1 }];
      const permit = policy.hasPermits ? "ping" : "";
      const pending: Partial<Pending> = {
        command: { kind: "take", parts, permit, freshPermit: policy.hasPermits },
      };
      // The batch only writes the call and never reads a reply, so the command needs no callbacks.
      batch.add(policy, "", pending as Pending);
    }

    // The time is only for calendar windows, and a probe has none.
    return batch.write(sha, 0);
  }
}
