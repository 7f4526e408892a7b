// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. The helper below creates such nodes over one store, on a manual
// clock. The store fails or answers late on command.
//
// All nodes have the policy "api". By default, the helpers use the key "k", a cost of 1 and the first node.

import {
  createLimiter,
  type Decision,
  type Limit,
  type Limiter,
  type LimiterOptions,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { createFaultyStore, type FaultyStore } from "../../support/faulty-store.ts";
import { createManualClock, type ManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, type ManualTimer, settled } from "../../support/manual-timer.ts";

/** The nodes and their environment. */
export interface HybridNodes {
  readonly limiters: readonly Limiter[];
  /** The first of them. */
  readonly limiter: Limiter;
  readonly store: FaultyStore;
  readonly clock: ManualClock;
  readonly timer: ManualTimer;
  /** Returns the units that a key has left in the store, which does not know the unpaid debts. */
  left(key?: string): Promise<number>;
  /** Checks a key of the policy "api" on a node. */
  check(key: string, cost?: number, node?: number): Promise<Decision>;
  /** Sends checks one after the other. Returns the number of allowed ones. */
  allowed(times: number, key?: string, node?: number): Promise<number>;
  /** Closes the nodes. `left` still works. */
  close(): Promise<void>;
}

/** Options of the nodes. */
export interface HybridNodesOptions extends Partial<LimiterOptions> {
  /** The number of nodes. */
  readonly count?: number;
  /** Whether the store behaves like a Redis Cluster. */
  readonly cluster?: boolean;
  /** Whether `check` sends a list: its key and a second one, at the same cost. */
  readonly asList?: boolean;
}

/** After this time, new nodes are certain of their number. They give no credit before. */
export const COUNT_NODES_MS = 3_500;

/** A thousand units. A hundred of them return every second. */
export const BUCKET = tokenBucket({ capacity: 1_000, refill: "100/s" });

/** Creates the nodes. `limits` and `settings` are those of the policy "api". */
export function createHybridNodes(
  limits: readonly Limit[] = [BUCKET],
  settings: Partial<PolicyOptions> = {},
  options: HybridNodesOptions = {},
): HybridNodes {
  const { count = 1, cluster = false, asList = false, ...limiterOptions } = options;
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = createFaultyStore(clock, { cluster });
  store.nodes = count;

  const limiters = Array.from({ length: count }, () => {
    return createLimiter({
      store: wrapStore(store),
      coordination: "hybrid",
      clock,
      internal: {
        timer,
        random: { next: () => 0 },
        scheduler: { afterTick: (work) => void setImmediate(work) },
      },
      telemetry: { onWarning() {} },
      policies: { api: { limits, onStoreFailure: "allow", ...settings } },
      ...limiterOptions,
    });
  });
  const limiter = limiters[0]!;

  const check = async (key: string, cost = 1, node = 0) => {
    const request = { policy: "api", key, cost };
    const answer = limiters[node]!.check(
      asList ? [request, { ...request, key: `${key}-2` }] : request,
    );

    // Lets the work finish that the check has begun in the background.
    await settled();
    return answer;
  };

  // Reads the store directly, so it sees only what the nodes have paid.
  const central = createLimiter({
    store: wrapStore(store),
    clock,
    internal: { timer },
    policies: { api: { limits } },
  });

  return {
    limiters,
    limiter,
    store,
    clock,
    timer,
    check,
    async left(key = "k") {
      return (await central.peek({ policy: "api", key, cost: 0 })).remaining;
    },
    async allowed(times, key = "k", node = 0) {
      let allowed = 0;
      for (let time = 0; time < times; time += 1) {
        if ((await check(key, 1, node)).allowed) allowed += 1;
      }
      return allowed;
    },
    async close() {
      await Promise.all(limiters.map((node) => node.close()));
      await settled();
    },
  };
}
