// Changes at chosen times, and the log of a single node.

import { createLogLines, createManualTimers } from "../../../server/test/service-support.ts";
import type { Change } from "../../src/changes/change.ts";
import type { ChangeLog } from "../../src/changes/change-log.ts";
import { Problems } from "../../src/changes/problems.ts";
import { SharedLog } from "../../src/changes/shared-log.ts";
import type { CompactorOptions } from "../../src/changes/sync/compactor.ts";
import { singleNode } from "../../src/cluster/cluster.ts";
import { SharedClock } from "../../src/cluster/shared-clock.ts";

/** Returns a time that is some minutes after 10:00. The manual timers start at noon of that day. */
export const atMinute = (minute: number) =>
  new Date(Date.UTC(2027, 0, 31, 10, minute)).toISOString();

/** Returns a change that puts a key of the policy "api" on a plan. */
export function planChange(key: string, plan: string, minute: number): Change {
  const target = { kind: "plan", policy: "api", key } as const;
  const origin = { id: `${key}-${minute}`, author: "", caller: "", reason: "", summary: "" };
  const values = { before: null, after: { plan }, wasSet: false, isSet: true };
  return { ...target, ...origin, ...values, revision: minute + 1, at: atMinute(minute) };
}

/** Makes a log that of a node without peers, on manual timers. */
export function shareLog(log: ChangeLog, options: Partial<CompactorOptions> = {}): SharedLog {
  const timers = createManualTimers();
  const sharedClock = new SharedClock(timers);
  const problems = new Problems(createLogLines(), timers);
  const replica = new SharedLog(
    { file: undefined, timers, sharedClock, problems, changed: async () => {}, ...options },
    log,
  );
  replica.follow(singleNode({ name: "", replica, report: async () => "" }));
  return replica;
}
