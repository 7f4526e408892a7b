// A load test: traffic to one or more services, and the count of their answers.

import type { CheckRequest } from "tidegate";
import type { Timers } from "../../base/timers.ts";
import type { LoadClient } from "./load-client.ts";
import { type CheckOutcome, Tally } from "./tally.ts";
import { type LoadTraffic, startTraffic, type TrafficPlan } from "./traffic.ts";

/** A load test that is running. */
export interface LoadTest {
  readonly traffic: LoadTraffic;
  /** All answers so far. */
  readonly total: Tally;
  /** Why requests failed, with the number of times. */
  readonly reasons: ReadonlyMap<string, number>;
  /** Returns the answers since the last call. */
  takeRecent(): Tally;
}

/** More than these are counted together. */
const MAX_REASONS = 5;
const OTHER_REASONS = "other reasons";

/** Starts a load test. The clients take turns. */
export function startLoad(
  plan: TrafficPlan,
  clients: readonly LoadClient[],
  nextRequest: () => CheckRequest,
  timers: Timers,
): LoadTest {
  const total = new Tally();
  let recent = new Tally();
  let turn = 0;
  const reasons = new Map<string, number>();
  const fail = (error: unknown): CheckOutcome => {
    const { message } = error as Error;
    const isListed = reasons.has(message) || reasons.size < MAX_REASONS;
    const reason = isListed ? message : OTHER_REASONS;
    reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
    return "errors";
  };
  const send = async (dueMs: number) => {
    const client = clients[turn % clients.length]!;
    turn += 1;
    const outcome = await client
      .check(nextRequest())
      .then((allowed): CheckOutcome => (allowed ? "allowed" : "denied"), fail);
    const latencyMs = timers.now() - dueMs;
    total.add(outcome, latencyMs);
    recent.add(outcome, latencyMs);
  };
  return {
    traffic: startTraffic(plan, timers, send),
    total,
    reasons,
    takeRecent() {
      const taken = recent;
      recent = new Tally();
      return taken;
    },
  };
}
