// Lists the keys that a policy has in its store.

import { TidegateError } from "../errors.ts";
import type { Limiter } from "../limiter.ts";
import { contextOf } from "./call-context.ts";

/**
 * Yields each key at least once, also one whose count has expired but is not deleted yet.
 * @throws if the store fails, or cannot list its keys.
 */
export async function* listStoredKeys(limiter: Limiter, policy: string): AsyncGenerator<string> {
  const { entries, entryOf } = contextOf(limiter);
  const entry = entryOf(policy);
  const lister = entries.listerOf(entry);
  if (lister === undefined) {
    throw new TidegateError("STORE_UNAVAILABLE", "this store cannot list its keys");
  }

  for await (const stored of lister.listKeys(entry.name, { mustBeComplete: true })) {
    if (stored.policy === entry.name) yield stored.key;
  }
}
