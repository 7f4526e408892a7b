// Counts the calls and connections that are shed because there are too many. Logs when that begins and ends.

import type { Logger } from "tidegate-control/base";
import { by } from "../telemetry/exposition.ts";
import { createConditionLog } from "../telemetry/fault-log.ts";
import type { MetricRegistry } from "../telemetry/metric-registry.ts";

/** Intervals of ten seconds in a minute. */
const RECENT_INTERVALS = 6;

export class Overload {
  readonly shedCounts = { calls: 0, connections: 0 };
  readonly #log: (fields: object | undefined) => void;
  #before = { ...this.shedCounts };
  #recentIntervals = 0;

  constructor(logger: Logger, metrics: MetricRegistry) {
    const begun = "overloaded: denying some calls or closing connections";
    this.#log = createConditionLog(logger, begun, "no longer overloaded");
    metrics.add(() => [
      {
        name: "rate_limiter_shed_total",
        help: "Calls shed because of overload, and connections cut for their memory or work.",
        samples: by("kind", this.shedCounts),
      },
    ]);
  }

  /** Whether a call was shed in about the last minute. */
  get isRecent(): boolean {
    return this.#recentIntervals > 0;
  }

  shed(): void {
    this.shedCounts.calls += 1;
    this.#recentIntervals = RECENT_INTERVALS;
  }

  /** Call this every ten seconds. */
  rotate(): void {
    const calls = this.shedCounts.calls - this.#before.calls;
    const connections = this.shedCounts.connections - this.#before.connections;
    this.#before = { ...this.shedCounts };
    this.#recentIntervals -= 1;
    this.#log(calls + connections > 0 ? { calls, connections } : undefined);
  }
}
