// The parts that the service creates first, and passes to every feature.

import type { Logger, Timers } from "tidegate-control/base";
import type { ConnectionBudget } from "../net/connection-budget.ts";
import type { MetricRegistry } from "./metric-registry.ts";

export interface Infrastructure {
  readonly logger: Logger;
  readonly timers: Timers;
  readonly metrics: MetricRegistry;
  readonly budget: ConnectionBudget;
}
