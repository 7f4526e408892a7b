// Runs tests of the Store interface, without a limiter, once in memory and once on a real Redis. Each test gets an
// empty store, and a manual clock at midnight UTC on 1 March 2026.

import type { Decision, Limit, PolicyOptions } from "tidegate";
import { InMemory } from "tidegate/internal";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import type { StoreProtocol } from "tidegate-test-support/stores";
import { afterAll, beforeAll, beforeEach, describe } from "vitest";
import { createPolicy, type Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import type { Command, Outcome } from "../../../packages/tidegate/src/ports/store.ts";
import { createServerClock } from "../../../packages/tidegate/test/support/manual-clock.ts";

/** Calls for the key "k". The default cost is 1. */
export interface KeyInStore {
  check(policy: Policy, cost?: number): Promise<Decision>;
  peek(policy: Policy, cost?: number): Promise<Decision>;
  run(command: Command): Promise<Outcome>;
  /** Moves the clock forward, or back if negative. */
  pass(milliseconds: number): Promise<void>;
}

const START_US = Date.UTC(2026, 2, 1) * 1_000;

/** Compiles limits into the policy "api", as a store gets it. */
export function policyOf(limits: Limit[], options: Partial<PolicyOptions> = {}): Policy {
  return createPolicy("api", { limits, ...options });
}

/** A part of a command: a cost for the key "k" under a policy. */
export const partOf = (policy: Policy, cost = 0) => ({ policy, key: "k", cost });

/** Runs the tests in memory and on Redis. */
export function inEveryStore(name: string, tests: (key: KeyInStore) => void): void {
  for (const place of ["memory", "Redis"]) {
    describe(`${name}, in ${place}`, { skip: place === "Redis" && withoutRedis }, () => {
      const clock = createServerClock(START_US);
      let server: RedisServer | undefined;
      let store: StoreProtocol;
      const setTime = async (us: number) => {
        clock.setUs(us);
        if (server !== undefined) await setRedisClock(server, us);
      };
      beforeAll(async () => {
        if (place === "Redis") server = await startRedis();
      });
      afterAll(() => server?.stop());
      beforeEach(async () => {
        await server?.client.flushdb();
        await setTime(START_US);
        store = server ? openManualRedis(server, clock, "tidegate") : new InMemory({ clock });
      });
      tests({
        check: async (policy, cost = 1) => store.check({ policy, key: "k", cost }),
        peek: async (policy, cost = 1) => store.peek({ policy, key: "k", cost }),
        run: async (command) => store.run(command),
        pass: (milliseconds) => setTime(clock.now() + 1_000 * milliseconds),
      });
    });
  }
}
