// Opens limiters on keyValueStore(). Each has a store of its own, and so stands for a process.

import assert from "node:assert/strict";
import { createLimiter, type Limiter, type PolicyOptions, type Warning } from "tidegate";
import {
  type KeyValueDatabase,
  type KeyValueStoreOptions,
  keyValueStore,
} from "tidegate/key-value";
import { patiently } from "tidegate-test-support/patient-policies";
import { onTestFinished } from "vitest";

/** A window that does not end during a test. */
export const CENTURY = "36500d";
export const REQUEST = { policy: "api", key: "ann" };

/** Opens a limiter with the one policy "api", which denies if the store fails. */
export function openNode(
  database: KeyValueDatabase,
  policy: PolicyOptions,
  options?: KeyValueStoreOptions,
) {
  const warnings: Warning[] = [];
  const limiter: Limiter = createLimiter({
    store: keyValueStore(database, { cacheDenials: false, ...options }),
    policies: { api: patiently(policy) },
    telemetry: { onWarning: (warning) => warnings.push(warning) },
  });
  onTestFinished(() => limiter.close());
  return { ...limiter, warnings };
}

/** Returns the units of REQUEST that are left in the store. */
export async function remainingOf(limiter: Limiter): Promise<number> {
  const { source, remaining } = await limiter.peek(REQUEST);
  assert.equal(source, "store");
  return remaining;
}
