// The calls that decide on the entries of a context: those of the policies, or those of their candidates.

import { countedKey } from "../policy/counted-key.ts";
import { validateKey, validateRequest } from "../policy/request.ts";
import type { CallContext } from "./call-context.ts";
import type { LimiterCalls } from "./call-table.ts";
import { createCheckEvery } from "./check-every.ts";
import { createChecks } from "./checks.ts";
import { createPermits } from "./permits.ts";
import { createReservations } from "./reservations.ts";
import { createSchedule } from "./schedule.ts";

/** `explain` needs both a policy and its candidate. */
export type DecidingCalls = Omit<LimiterCalls, "explain">;

export function createCalls(context: CallContext): DecidingCalls {
  const { entries } = context;
  return {
    ...createChecks(context),
    ...createCheckEvery(context),
    ...createSchedule(context),
    ...createReservations(context),
    ...createPermits(context),
    async reset(request) {
      validateRequest(request);
      const entry = context.entryOf(request.policy);
      const { key } = request;
      validateKey(key);
      const target = entries.target(entry, key);
      const policy = target.fixed === undefined ? target.policy : entry.policy;
      await entry.store.run({ kind: "reset", part: { policy, key: countedKey(key), cost: 0 } });
    },
  };
}
