// The calls of a limiter: the basic ones, repeated for candidates, and schedule() on top of them.

import type { Limiter } from "../limiter.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { CallContext } from "./call-context.ts";
import { Candidates, createBasicCalls } from "./candidates.ts";
import { Resender } from "./resender.ts";
import { createSchedule, type ScheduleCalls, type ScheduleTime } from "./schedule.ts";

/** The methods of a limiter that read or change the counts of a key. */
type LimiterCalls = Omit<
  Limiter,
  "describe" | "setPolicy" | "deletePolicy" | "connecting" | "ping" | "close"
>;

export function createCalls(
  context: CallContext,
  time: ScheduleTime,
  telemetry: Telemetry | undefined,
): LimiterCalls & { close(): Promise<unknown> } {
  const { entries } = context;
  const resender = new Resender({ ...time, warn: () => undefined });
  const tried = new Candidates({ ...context, resender }, telemetry);
  const own = createBasicCalls(context, (requests, answer, options) =>
    tried.after(answer, (decision) => tried.check(requests, decision, options)),
  );
  const reserve: ScheduleCalls["reserve"] = (requests, options, hints) =>
    tried.after(
      own.reserve(requests, options, hints),
      (held) => (held.allowed || !hints?.willRetry) && tried.reserve(requests, held, options),
    );
  const calls: Omit<LimiterCalls, "schedule"> = {
    check: own.check,
    checkNow(requests) {
      const decision = own.checkNow(requests);
      if (entries.hasCandidates && decision !== undefined) tried.check(requests, decision);
      return decision;
    },
    checkAll: (requests, options) =>
      tried.after(own.checkAll(requests, options), (decisions) => {
        for (const [index, one] of requests.entries()) tried.check(one, decisions[index]!, one);
      }),
    reserve,
    settle(held, used, options) {
      const settlement = waiting.settling(held, own.settle(held, used, options));
      return tried.after(settlement, () => tried.changeHeld("settle", held, used, options));
    },
    extend: (held, options) =>
      tried.after(own.extend(held, options), () => tried.changeHeld("extend", held)),
    async peek(request, options) {
      const status = await own.peek(request, options);
      return entries.hasCandidates ? tried.peek(request, status) : status;
    },
    refund: (request, options) =>
      tried.after(own.refund(request, options), () => tried.refund(request, options)),
    reset: (request, options) =>
      tried.after(own.reset(request, options), () => tried.changeKey(request)),
    block: (request, duration, options) =>
      tried.after(own.block(request, duration, options), () => tried.changeKey(request, duration)),
  };
  const describe = entries.describe.bind(entries);
  const hasCandidates = () => entries.hasCandidates;
  const waiting = createSchedule({ ...calls, peek: own.peek, describe, hasCandidates }, time);
  return {
    ...calls,
    schedule: waiting.schedule,
    close() {
      waiting.close();
      return Promise.all([context.resender.close(), resender.close()]);
    },
  };
}
