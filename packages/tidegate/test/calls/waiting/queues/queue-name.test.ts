// In schedule(), a job waits only behind jobs of the same queue. A key has a queue for each plan or list of limits, and
// for each combination of units. So a job that waits for an image holds up no job that needs only tokens.
//
// The policy has 100 tokens a second, but only one image a day; the plan "pro" has room for ten.

import assert from "node:assert/strict";
import { type CheckRequest, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";
import { createSharedStore } from "../../../support/shared-store.ts";
import { createTestLimiter } from "../../../support/test-limiter.ts";

const limitsWith = (images: number) => [
  tokenBucket({ capacity: 100, refill: "100/s", unit: "tokens" }),
  tokenBucket({ capacity: images, refill: "1/d", unit: "images" }),
];
const api = { limits: limitsWith(1), plans: { pro: limitsWith(10) } };

const SETUPS = ["in memory", "in one process", "in two processes"] as const;

/** Returns two functions that schedule a named job, each with its own limiter if there are two processes. */
function createSchedulers(setup: (typeof SETUPS)[number]) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const shared = setup === "in memory" ? {} : { store: wrapStore(createSharedStore(clock)) };
  const started: string[] = [];
  const createScheduler = () => {
    const { limiter } = createTestLimiter({ api }, { clock, ...shared, internal: { timer } });
    return (name: string, terms: Partial<CheckRequest>) =>
      limiter.schedule({ policy: "api", key: "k", ...terms }, () => started.push(name));
  };

  const scheduleHere = createScheduler();
  const scheduleThere = setup === "in two processes" ? createScheduler() : scheduleHere;
  return { timer, started, scheduleHere, scheduleThere };
}

for (const setup of SETUPS) {
  test(`${setup}, a job passes those with other limits, and those that lack another unit`, async () => {
    const { timer, started, scheduleHere, scheduleThere } = createSchedulers(setup);
    const cost = { tokens: 1, images: 1 };

    // The first job takes the only image, so the second one waits for a day.
    scheduleHere("today", { cost });
    scheduleHere("tomorrow", { cost });
    await timer.advanceMs(3_000);

    // Only the last of these has the limits and the units of the waiting job.
    scheduleThere("pro", { cost, plan: "pro" });
    scheduleThere("custom", { cost, limits: limitsWith(5) });
    scheduleThere("text", { cost: { tokens: 1 } });
    scheduleThere("later", { cost });
    await timer.advanceMs(1);

    assert.deepEqual(started.sort(), ["custom", "pro", "text", "today"]);
  });

  test(`${setup}, small jobs do not starve a large one that needs a further unit`, async () => {
    const { timer, started, scheduleHere, scheduleThere } = createSchedulers(setup);
    const keepSchedulingSmallJobs = (): unknown =>
      scheduleHere("small", { cost: { tokens: 10 } }).then(keepSchedulingSmallJobs);
    keepSchedulingSmallJobs();
    await timer.advanceMs(1_000);

    scheduleThere("large", { cost: { tokens: 90, images: 1 } });
    await timer.advanceMs(2_000);

    assert.ok(started.includes("large"));
  });
}
