import { leakyBucket } from "tidegate";
import { runSteps } from "../support/step-table.ts";

const queueOfTwo = leakyBucket({ queue: 2, rate: "1/s" });

// Columns: time in ms, cost, then the expected allowed, remaining, retryAfterMs, resetAfterMs and any delayMs.
runSteps(
  "leaky bucket: one goes, two wait, the next is denied",
  [queueOfTwo],
  [
    [0, 1, true, 2, 0, 1_000],
    [0, 1, true, 1, 0, 2_000, 1_000],
    [0, 1, true, 0, 0, 3_000, 2_000],
    [0, 1, false, 0, 1_000, 3_000],
    [999, 1, false, 0, 1, 2_001],
    [1_000, 1, true, 0, 0, 3_000, 2_000],
    [3_500, 1, true, 1, 0, 1_500, 500],
    [10_000, 1, true, 2, 0, 1_000],
  ],
);

runSteps(
  "leaky bucket: units of one request leave together, and the next request waits for all of them",
  [queueOfTwo],
  [
    [0, 2, true, 1, 0, 2_000],
    [0, 1, true, 0, 0, 3_000, 2_000],
    [1_000, 2, false, 1, 1_000, 2_000],
    [2_000, 2, true, 0, 0, 3_000, 1_000],
    [5_000, 3, true, 0, 0, 3_000],
    [5_000, 1, false, 0, 1_000, 3_000],
  ],
);

runSteps(
  "leaky bucket: a cost of 0 returns the wait for one unit, a cost above queue + 1 is never allowed",
  [queueOfTwo],
  [
    [0, 0, true, 3, 0, 0],
    [0, 4, false, 3, null, 0],
    [0, 3, true, 0, 0, 3_000],
    [0, 0, true, 0, 0, 3_000, 3_000],
    [1_500, 0, true, 1, 0, 1_500, 1_500],
    [1_500, 1_000_000_000, false, 1, null, 1_500],
  ],
);

runSteps(
  "leaky bucket: without a queue a request is allowed at once or denied",
  [leakyBucket({ queue: 0, rate: "1/s" })],
  [
    [0, 1, true, 0, 0, 1_000],
    [0, 1, false, 0, 1_000, 1_000],
    [999, 1, false, 0, 1, 1],
    [1_000, 1, true, 0, 0, 1_000],
  ],
);

runSteps(
  "leaky bucket: three a second are spaced by exact thirds",
  [leakyBucket({ queue: 3, rate: "3/s" })],
  [
    [0, 1, true, 3, 0, 334],
    [0, 1, true, 2, 0, 667, 334],
    [0, 1, true, 1, 0, 1_000, 667],
    [0, 1, true, 0, 0, 1_334, 1_000],
    [333.333, 1, false, 0, 1, 1_001],
    [333.334, 1, true, 0, 0, 1_334, 1_000],
  ],
);

runSteps(
  "leaky bucket: a clock stepped back leaves a full queue at most",
  [queueOfTwo],
  [
    [7_200_000, 1, true, 2, 0, 1_000],
    [7_199_500, 1, true, 0, 0, 2_500, 1_500],
    [0, 1, false, 0, 1_000, 3_000],
    [1_000, 1, true, 0, 0, 3_000, 2_000],
  ],
);

runSteps(
  "leaky bucket: a clock stepped forward leaves an empty queue, no more",
  [queueOfTwo],
  [
    [0, 3, true, 0, 0, 3_000],
    [3_600_000, 3, true, 0, 0, 3_000],
    [3_600_000, 1, false, 0, 1_000, 3_000],
  ],
);
