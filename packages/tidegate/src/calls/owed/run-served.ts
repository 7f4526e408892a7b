import { TidegateError } from "../../errors.ts";
import type { CallPart, RecordOptions, ServedUnits } from "../../ports/store.ts";

/**
 * Hands served units to a key's store at once, without the backlog. That also stores the choice of the part's policy.
 * @throws TidegateError STORE_UNAVAILABLE if the store may not have them.
 */
export async function runServed(part: CallPart, served: ServedUnits, record: RecordOptions) {
  // In an outage, the fallback decides the take by its cost, so that must be 0.
  const parts = [{ policy: part.policy, key: part.key, cost: 0 }];
  const { decision } = await part.store.run({ kind: "take", parts, record, served });
  if (decision.source !== "store" && decision.source !== "local") {
    throw new TidegateError("STORE_UNAVAILABLE", "the store does not answer");
  }
}
