// Set-up for the tests of the memory store's bound, `maxBytes`.

import { fixedWindow, type Limit, type Limiter, type PolicyOptions, slidingLog } from "tidegate";
import { InMemory, type InternalTelemetry, wrapStore } from "tidegate/internal";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { createManualClock } from "../../support/manual-clock.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

/** Creates a limiter on a bounded store. `counters` has the evictions, and the keys that found no room. */
export function createBounded(
  policies: Record<string, PolicyOptions>,
  { maxBytes }: { maxBytes: number },
) {
  const clock = createManualClock();
  const store = new InMemory({ clock, maxBytes, random: createSeededRandom(1) });
  const counters = { evicted: 0, overflowed: 0 };
  const warningCodes: string[] = [];
  const telemetry: InternalTelemetry = {
    onWarning: ({ code }) => warningCodes.push(code),
    count(name: string) {
      if (name === "memory_evictions") counters.evicted += 1;
      if (name === "memory_overflow") counters.overflowed += 1;
    },
  };
  return {
    ...createTestLimiter(policies, { clock, store: wrapStore(store), telemetry }),
    store,
    counters,
    warningCodes,
  };
}

export const hourly = (limit: number) => [fixedWindow({ limit, window: "1h" })];
export const hourlyLog = (limit: number): Limit[] => [slidingLog({ limit, window: "1h" })];

/** Checks the keys PREFIX0, PREFIX1 and so on under the policy "api", once each. */
export async function checkKeys(
  limiter: Limiter,
  { prefix, count }: { prefix: string; count: number },
): Promise<void> {
  for (let index = 0; index < count; index += 1) {
    await limiter.check({ policy: "api", key: `${prefix}${index}` });
  }
}

export async function remainingOf(
  limiter: Limiter,
  request: { policy: string; key: string },
): Promise<number> {
  const { remaining } = await limiter.peek({ ...request, cost: 0 });
  return remaining;
}
