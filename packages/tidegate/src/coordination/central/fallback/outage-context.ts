// The objects with which the fallback counts in memory, and records what it owes the shared store.

import type { SteadyClock } from "../../../ports/clock.ts";
import type { BacklogWriter } from "../backlog/backlog-writer.ts";
import type { ProcessNode } from "../nodes/process-node.ts";
import type { ContinuedCounts } from "./continued-counts.ts";

export interface OutageContext {
  readonly counts: ContinuedCounts;
  readonly node: ProcessNode;
  readonly writer: BacklogWriter;
  readonly clock: SteadyClock;
}
