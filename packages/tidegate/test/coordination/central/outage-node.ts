// A limiter with the policy "api" over a store that fails on command, for the tests of what an outage does to counts.

import {
  type CheckRequest,
  type Crossing,
  calendarWindow,
  createLimiter,
  type Limiter,
  type PolicyOptions,
} from "tidegate";
import { CountFeed, wrapStore } from "tidegate/internal";
import { type GuardedLimiterOptions, POLICIES, startGuardedLimiter } from "./guarded-limiter.ts";

export const ada = { policy: "api", key: "ada" };
export const monthly = calendarWindow({ limit: 1_000, per: "month" });

/** By default, the policy allows 1,000 a month, its fallback is "local", and the store reports one node. */
export async function startNode(
  policy: Partial<PolicyOptions> = {},
  options?: GuardedLimiterOptions,
) {
  const api = { limits: [monthly], onStoreFailure: "local", timeout: 50, ...policy } as const;
  const crossings: Crossing[] = [];
  const losses: string[] = [];
  const node = await startGuardedLimiter(
    { api, opener: POLICIES.opener },
    {
      nodes: 1,
      telemetry: {
        onThreshold: (crossing) => void crossings.push(crossing),
        onCircuitChange() {},
        onWarning({ code, message }) {
          if (code === "TIDEGATE_UNITS_LOST") losses.push(message);
        },
      },
      ...options,
    },
  );

  return {
    ...node,
    crossings,
    losses,
    /** Sends checks one after another, and returns how many were allowed. */
    async countAllowed(times: number, request: CheckRequest = ada) {
      let allowed = 0;
      for (let time = 0; time < times; time += 1) {
        if ((await node.limiter.check(request)).allowed) allowed += 1;
      }
      return allowed;
    },
    async inOtherNode(call: (other: Limiter) => Promise<unknown>) {
      // Its answers must not reach this node.
      const { counts } = node.store;
      const store = wrapStore(Object.assign(node.store, { counts: new CountFeed() }));
      const other = createLimiter({ store, clock: node.clock, policies: { api } });
      await call(other);
      await other.close();
      Object.assign(node.store, { counts });
    },
    /** Ends the outage, and leaves a second for the backlog. */
    async recover() {
      await node.comeBack();
      await node.timer.advanceMs(1_000);
    },
    /** Returns the store's count under each limit. */
    async used(request: CheckRequest = ada) {
      const { limits } = await node.limiter.usage(request);
      return limits.map(({ used }) => used);
    },
  };
}
