// Joins the calls of a limiter: the basic ones, and schedule() on top of them.

import type { Limiter, Requests, ScheduleOptions, Work } from "../limiter.ts";
import type { CallContext } from "./call-context.ts";
import { createChecks } from "./checks.ts";
import { createKeyCalls, peekEnforced } from "./key-calls.ts";
import { createReservations } from "./reservations.ts";
import { createSchedule, type ScheduleTime } from "./schedule.ts";

/** The methods of a limiter that read or change the counts of a key. */
type LimiterCalls = Omit<
  Limiter,
  "describe" | "setPolicy" | "setOverride" | "deletePolicy" | "connecting" | "ping" | "close"
>;

export function createCalls(
  context: CallContext,
  time: ScheduleTime,
): LimiterCalls & { close(): Promise<unknown> } {
  const reservations = createReservations(context);
  /** Created by the first schedule(). Until then, no request waits for a settlement. */
  let waiting: ReturnType<typeof createSchedule> | undefined;
  const settle: Limiter["settle"] = (held, used, options) => {
    const settlement = reservations.settle(held, used, options);
    return waiting?.settling(held, settlement) ?? settlement;
  };
  const calls = { ...createChecks(context), ...createKeyCalls(context), ...reservations, settle };
  const schedule = (requests: Requests, work: Work<unknown>, options?: ScheduleOptions) => {
    waiting ??= createSchedule(
      {
        ...calls,
        peek: (request) => peekEnforced(context, request),
        describe: (policy, key, choice) => context.entries.describe(policy, key, choice),
      },
      time,
    );
    return waiting.schedule(requests, work, options);
  };
  return {
    ...calls,
    schedule: schedule as Limiter["schedule"],
    close() {
      waiting?.close();
      return context.resender.close();
    },
  };
}
