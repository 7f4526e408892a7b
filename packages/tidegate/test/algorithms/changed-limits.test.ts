// A limit changes while a key is in use. A raised limit offers the difference at once, a lowered one denies until
// enough units have returned, and another algorithm or window has a count of its own.
//
// A row is a check: time in ms, cost, then the expected allowed, remaining, retryAfterMs, resetAfterMs and any delayMs.
// A row of limits replaces those of the policy.

import {
  calendarWindow,
  concurrency,
  fixedWindow,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { DAY, HOUR, runPermitSteps, runSteps } from "../support/step-table.ts";

const bucket = (capacity: number) => tokenBucket({ capacity, refill: "1/s" });

runSteps(
  "token bucket: raised, then lowered",
  [bucket(3)],
  [
    [0, 3, true, 0, 0, 3_000],
    [bucket(5)],
    [0, 2, true, 0, 0, 5_000],
    [bucket(2)],
    // Five units were in use after the last take, but the smaller bucket could lack only its two.
    [500, 1, false, 0, 500, 1_500],
    [999, 1, false, 0, 1, 1_001],
    [1_000, 1, true, 0, 0, 2_000],
  ],
);

const queue = (positions: number) => leakyBucket({ queue: positions, rate: "1/s" });

runSteps(
  "leaky bucket: raised, then lowered",
  [queue(2)],
  [
    [0, 3, true, 0, 0, 3_000],
    [queue(4)],
    [0, 1, true, 1, 0, 4_000, 3_000],
    [queue(0)],
    [0, 1, false, 0, 1_000, 1_000],
    [1_000, 1, true, 0, 0, 1_000],
  ],
);

const minutely = (limit: number) => fixedWindow({ limit, window: "1m" });

runSteps(
  "fixed window: raised, then lowered",
  [minutely(3)],
  [
    [30_000, 3, true, 0, 0, 30_000],
    [minutely(5)],
    [30_000, 2, true, 0, 0, 30_000],
    [minutely(2)],
    [45_000, 1, false, 0, 15_000, 15_000],
    [60_000, 2, true, 0, 0, 60_000],
  ],
);

const sliding = (limit: number) => slidingWindow({ limit, window: "1m" });

runSteps(
  "sliding window: raised, then lowered",
  [sliding(6)],
  [
    [0, 6, true, 0, 0, 60_000],
    [sliding(8)],
    [10_000, 2, true, 0, 0, 60_000],
    [sliding(2)],
    // The first 6 units leave too little room under 2.
    [60_000, 1, false, 0, 10_000, 10_000],
    [70_000, 1, true, 1, 0, 60_000],
  ],
);

const log = (limit: number) => slidingLog({ limit, window: "1m" });

runSteps(
  "sliding log: raised, then lowered",
  [log(3)],
  [
    [0, 3, true, 0, 0, 60_000],
    [log(5)],
    [10_000, 2, true, 0, 0, 60_000],
    [log(2)],
    // The 3 units of the first check return at 60 s, but the 2 of the second fill the new limit until 70 s.
    [20_000, 1, false, 0, 50_000, 50_000],
    [60_000, 1, false, 0, 10_000, 10_000],
    [70_000, 2, true, 0, 0, 60_000],
  ],
);

const daily = (limit: number) => calendarWindow({ limit, per: "day" });

runSteps(
  "calendar window: raised, then lowered",
  [daily(3)],
  [
    [HOUR, 3, true, 0, 0, 23 * HOUR],
    [daily(5)],
    [HOUR, 2, true, 0, 0, 23 * HOUR],
    [daily(2)],
    [2 * HOUR, 1, false, 0, 22 * HOUR, 22 * HOUR],
    [DAY, 2, true, 0, 0, DAY],
  ],
);

const jobs = (limit: number, ttl = "30s") => concurrency({ limit, ttl });

// Columns: time in ms, call, permit id, units, then the expected done, remaining, retryAfterMs and resetAfterMs.
runPermitSteps(
  "concurrency: raised, then lowered, and with a shorter ttl for new permits",
  [jobs(3)],
  [
    [0, "acquire", "a", 3, true, 0, 0, 30_000],
    [jobs(5)],
    [0, "acquire", "b", 2, true, 0, 0, 30_000],
    [jobs(2, "10s")],
    [1_000, "acquire", "c", 1, false, 0, 29_000, 29_000],
    [1_000, "release", "a", 0, true, 0, 0, 29_000],
    [1_000, "acquire", "c", 1, false, 0, 29_000, 29_000],
    [1_000, "extend", "b", 0, true, 0, 0, 10_000],
    [11_000, "acquire", "c", 2, true, 0, 0, 10_000],
  ],
);

runPermitSteps(
  "concurrency: a permit with a shorter ttl expires before earlier ones, which are kept",
  [jobs(3)],
  [
    [0, "acquire", "a", 1, true, 2, 0, 30_000],
    [jobs(3, "10s")],
    [0, "acquire", "b", 2, true, 0, 0, 30_000],
    [0, "acquire", "c", 1, false, 0, 10_000, 30_000],
    [0, "acquire", "c", 3, false, 0, 30_000, 30_000],
    [10_000, "acquire", "c", 1, true, 1, 0, 20_000],
    [jobs(3, "60s")],
    [10_000, "extend", "c", 0, true, 1, 0, 60_000],
    [30_000, "acquire", "d", 3, false, 2, 40_000, 40_000],
    [69_999, "acquire", "d", 3, false, 2, 1, 1],
    [70_000, "acquire", "d", 3, true, 0, 0, 60_000],
  ],
);

runSteps(
  "another algorithm has a count of its own, and the old one stays for an undo",
  [minutely(10)],
  [
    [0, 6, true, 4, 0, 60_000],
    [log(10)],
    [0, 3, true, 7, 0, 60_000],
    [bucket(10)],
    [0, 2, true, 8, 0, 2_000],
    [minutely(10)],
    [0, 5, false, 4, 60_000, 60_000],
    [log(10)],
    [0, 8, false, 7, 60_000, 60_000],
  ],
);

runSteps(
  "another window has a count of its own, and the old one expires meanwhile",
  [minutely(3)],
  [
    [30_000, 3, true, 0, 0, 30_000],
    [fixedWindow({ limit: 5, window: "1h" })],
    [30_000, 5, true, 0, 0, HOUR - 30_000],
    [minutely(3)],
    [60_000, 3, true, 0, 0, 60_000],
  ],
);

runSteps(
  "another rate: a partly refilled unit stays so",
  [bucket(10)],
  [
    [0, 10, true, 0, 0, 10_000],
    [tokenBucket({ capacity: 10, refill: "1/m" })],
    // Three quarters of a unit have returned. The last quarter now takes 15 s, and the other nine units 9 minutes.
    [750, 1, false, 0, 15_000, 555_000],
  ],
);

runSteps(
  "another list: limits are matched by id, never by position; new ones start unused",
  [bucket(10)],
  [
    [0, 6, true, 4, 0, 6_000],
    [minutely(8), daily(100)],
    [0, 2, true, 6, 0, 60_000],
    [daily(100)],
    // The daily limit has moved to the first position, and still has its 2 units in use.
    [0, 0, true, 98, 0, DAY],
  ],
);
