// Measures the longest page of a store whose only key has a long sliding log, or many permits.

import { concurrency, createLimiter, manualClock, slidingLog } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { SavedStore } from "tidegate/internal/service";
import { threadMs } from "../process/cpu-time.ts";
import { count } from "../report/figures.ts";
import type { Section } from "../report/section.ts";

export async function measureLongLists(max: number): Promise<Section> {
  const measurements: Section["measurements"][number][] = [];
  for (const [isLog, limit] of [
    [true, max / 10],
    [true, max],
    [false, max / 10],
  ] as const) {
    const clock = manualClock();
    const store = new SavedStore({ clock, maxBytes: 2 ** 29 });
    const limits = [
      isLog ? slidingLog({ limit, window: "1d" }) : concurrency({ limit, ttl: "1h" }),
    ];
    const limiter = createLimiter({
      policies: { api: { limits } },
      store: wrapStore(store),
      clock,
    });
    for (let entry = 0; entry < limit; entry += 1) {
      await limiter[isLog ? "check" : "reserve"]({ policy: "api", key: "a" });
      clock.advanceMs(1);
    }
    const times = [threadMs()];
    for (const _ of store.snapshot()) times.push(threadMs());
    measurements.push({
      contender: isLog ? `a log of ${count(limit)} entries` : `${count(limit)} permits`,
      unit: "ms",
      values: [Math.max(...times.slice(1).map((ms, at) => ms - times[at]!))],
      columns: [{ title: "all pages", unit: "ms", value: times.at(-1)! - times[0]! }],
    });
  }
  return {
    title: "One large key",
    how: "Processor time for the pages of a snapshot. The service answers requests between them.",
    valuesTitle: "longest page",
    measurements,
  };
}
