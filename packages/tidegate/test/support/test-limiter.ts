// A limiter in memory on a manual clock, with a record of its telemetry.

import {
  createLimiter,
  type Decision,
  type Limiter,
  type LimiterOptions,
  type PolicyOptions,
} from "tidegate";
import { createManualClock, type ManualClock } from "./manual-clock.ts";
import { createManualTimer, type ManualTimer } from "./manual-timer.ts";

/** The limiter, its clock, and the decisions that it sent to telemetry. */
export interface TestLimiter {
  readonly limiter: Limiter;
  readonly clock: ManualClock;
  readonly timer: ManualTimer;
  readonly told: Decision[];
}

/** Creates the limiter; it starts at a whole day, so that windows begin at once. */
export function createTestLimiter(
  policies: Readonly<Record<string, PolicyOptions>>,
  options: Partial<LimiterOptions> & { readonly clock?: ManualClock } = {},
): TestLimiter {
  const clock = options.clock ?? createManualClock();
  const timer = createManualTimer(clock);
  const told: Decision[] = [];
  const telemetry = { onDecision: (decision: Decision) => void told.push(decision) };
  const limiter = createLimiter({
    telemetry,
    ...options,
    internal: { timer, ...options.internal },
    clock,
    policies,
  });
  return { limiter, clock, timer, told };
}
