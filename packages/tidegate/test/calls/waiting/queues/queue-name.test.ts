// Which jobs share a queue, and so wait for each other: that depends on their limits and their units.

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
function prepare(setup: (typeof SETUPS)[number]) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const shared = setup === "in memory" ? {} : { store: wrapStore(createSharedStore(clock)) };
  const started: string[] = [];
  const createScheduler = () => {
    const { limiter } = createTestLimiter({ api }, { clock, ...shared, internal: { timer } });
    return (name: string, terms: Partial<CheckRequest>) =>
      limiter.schedule({ policy: "api", key: "k", ...terms }, () => started.push(name));
  };

  const first = createScheduler();
  const second = setup === "in two processes" ? createScheduler() : first;
  return { timer, started, first, second };
}

for (const setup of SETUPS) {
  test(`${setup}, a job passes those with other limits, and those that lack another unit`, async () => {
    const { timer, started, first, second } = prepare(setup);
    const cost = { tokens: 1, images: 1 };
    first("today", { cost });
    first("tomorrow", { cost });
    await timer.advanceMs(3_000);

    second("pro", { cost, plan: "pro" });
    second("own", { cost, limits: limitsWith(5) });
    second("text", { cost: { tokens: 1 } });
    second("later", { cost });
    await timer.advanceMs(1);

    assert.deepEqual(started.sort(), ["own", "pro", "text", "today"]);
  });

  test(`${setup}, small jobs do not starve a large one that needs a further unit`, async () => {
    const { timer, started, first, second } = prepare(setup);
    const loop = (): unknown => first("small", { cost: { tokens: 10 } }).then(loop);
    loop();
    await timer.advanceMs(1_000);

    second("large", { cost: { tokens: 90, images: 1 } });
    await timer.advanceMs(2_000);

    assert.ok(started.includes("large"));
  });
}
