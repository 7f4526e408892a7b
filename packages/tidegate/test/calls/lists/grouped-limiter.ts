import { fixedWindow, type Limit, slidingLog, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

/** The message of the store's own fault. No failure policy covers it. */
export const BROKEN = "broken";

export const LIMIT = 5;
const COST = 2;
/** What remains of a limit after one of the requests below. */
export const CHARGED = LIMIT - COST;

export const onNode = { policy: "node", key: "n", cost: COST };
export const inSlotA = { policy: "api", key: "a", cost: COST };
export const inSlotB = { policy: "api", key: "b", cost: COST };
export const inSlotC = { policy: "log", key: "c", cost: COST };

export const perHour = (limit: number) => [fixedWindow({ limit, window: "1h" })];

const POLICIES = {
  node: { limits: perHour(LIMIT), coordination: "local" as const },
  api: { limits: perHour(LIMIT) },
  log: { limits: [slidingLog({ limit: LIMIT, window: "1h" })] },
  bucket: { limits: [tokenBucket({ capacity: LIMIT, refill: `${LIMIT}/h` })] },
};

/** Creates the limiter, with the policies above and any further ones. */
export function createGroupedLimiter(
  morePolicies: Record<string, { limits: Limit[]; idTtl?: string }> = {},
) {
  const clock = createManualClock();
  const store = createSharedStore(clock, { slots: true, fail: () => new Error(BROKEN) });
  const { limiter, told: reported } = createTestLimiter(
    { ...POLICIES, ...morePolicies },
    { clock, store: wrapStore(store) },
  );

  /** Takes all units of the key of a request. */
  const drain = (request: { policy: string; key: string }) =>
    limiter.check({ ...request, cost: LIMIT });

  /** Returns the remaining units of the key of each request. */
  const remainingOf = (...requests: { policy: string; key: string }[]) => {
    return Promise.all(
      requests.map(
        async ({ policy, key }) => (await limiter.peek({ policy, key, cost: 0 })).remaining,
      ),
    );
  };

  /** Holds back the store's work on one key, until the returned function is called. */
  function delayKey(delayedKey: string) {
    const gate = Promise.withResolvers<void>();
    const originalRun = store.run.bind(store);
    store.run = async (work) => {
      const { key } = "parts" in work ? work.parts[0]! : work.part;
      if (key === delayedKey) await gate.promise;
      return originalRun(work);
    };
    return () => gate.resolve();
  }

  return { limiter, clock, store, reported, drain, remainingOf, delayKey };
}
