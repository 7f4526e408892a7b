// A limiter on a real Redis, for the tests of lost connections, failovers and slot migrations.

import { createLimiter, fixedWindow, slidingLog, type Warning } from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient-policies";
import type { TestContext } from "vitest";

/** The limit of the policy `api`. Its window lasts a century, so no unit returns during a test. */
export const LIMIT = 100;

/** `patient` sets the longest timeout, so that a busy machine does not look like a failed store. */
export const POLICIES = patient({
  api: { limits: [fixedWindow({ limit: LIMIT, window: "36500d" })] },
});

/** Opens a limiter that collects its warnings, and closes it after the test. */
export function openLimiter(context: TestContext, options: RedisStoreOptions) {
  const warnings: Warning[] = [];
  const limiter = createLimiter({
    store: redisStore(options),
    telemetry: {
      onWarning(warning) {
        // The servers of tests save nothing, so this warning is expected.
        if (!warning.code.endsWith("_PERSISTENT")) warnings.push(warning);
      },
    },
    policies: {
      ...POLICIES,
      log: { limits: [slidingLog({ limit: 9, window: "1h" })] },
    },
  });
  context.onTestFinished(() => limiter.close());

  /** Takes one unit of `api`. The `source` is "store" only if Redis has decided. */
  async function check(key: string) {
    const { source, remaining } = await limiter.check({ policy: "api", key });
    return { source, remaining };
  }

  return { limiter, warnings, check };
}
