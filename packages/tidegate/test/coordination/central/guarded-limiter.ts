// A limiter on a manual clock over a store that fails on command, with a record of its telemetry.

import {
  type CircuitChange,
  createLimiter,
  type Decision,
  fixedWindow,
  type Limiter,
  type LimiterOptions,
  type PolicyOptions,
  type Warning,
} from "tidegate";
import { type InternalTelemetry, wrapStore } from "tidegate/internal";
import { createFaultyStore, type FaultyStore, type Mode } from "../../support/faulty-store.ts";
import { createManualClock, type ManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, type ManualTimer, settled } from "../../support/manual-timer.ts";

/** The limiter and its environment. */
export interface GuardedLimiter {
  readonly limiter: Limiter;
  readonly store: FaultyStore;
  readonly clock: ManualClock;
  readonly timer: ManualTimer;
  /** The changes of the circuits' states. */
  readonly changes: CircuitChange[];
  /** The store's decisions that arrived after their timeout. */
  readonly late: Decision[];
  readonly warnings: Warning[];
  /** Lets the timeout of the calls in flight pass. */
  expire(): Promise<void>;
  /** Takes the store down, and opens the circuit by checks of a policy and a key. */
  goDown(policy?: string, key?: string): Promise<void>;
  /** Brings the store back, and lets a probe detect it. */
  comeBack(): Promise<void>;
}

/** Ten units an hour. */
export const limits = [fixedWindow({ limit: 10, window: "1h" })];

/** A policy of ten units an hour for each answer to a failure, and one to open the circuit with. */
export const POLICIES = {
  allow: { limits, onStoreFailure: "allow" },
  deny: { limits, onStoreFailure: "deny" },
  local: { limits, onStoreFailure: "local" },
  share: { limits, onStoreFailure: "share" },
  opener: { limits: [fixedWindow({ limit: 1_000_000, window: "1h" })] },
} as const satisfies Record<string, PolicyOptions>;

/** The failure policies under which only the store refunds and resets. */
export const ANSWERS = ["allow", "deny", "share"] as const;

/** Options of the limiter. */
export interface GuardedLimiterOptions extends Partial<LimiterOptions> {
  /** Whether the store has several nodes. The first letter of a key names its node. */
  readonly cluster?: boolean;
  /** Number of nodes that the store reports. */
  readonly nodes?: number;
  /** State of the store at the start. */
  readonly mode?: Mode;
  /** The first connection of the store. Default: the store needs none. */
  readonly connecting?: () => Promise<void> | undefined;
}

const TIMEOUT_MS = 50;
const FAILURES_TO_OPEN = 5;
/** The longest wait between two probes of an open circuit. */
const MAX_PROBE_WAIT_MS = 500;

/** Creates the limiter. By default, the store reports that two nodes share it. */
export function createGuardedLimiter(
  policies: Readonly<Record<string, PolicyOptions>> = POLICIES,
  options: GuardedLimiterOptions = {},
): GuardedLimiter {
  const { cluster = false, nodes = 2, mode = "up", connecting, ...rest } = options;
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = createFaultyStore(clock, { cluster });
  store.nodes = nodes;
  store.set(mode);
  if (connecting !== undefined) store.connecting = connecting;

  const changes: CircuitChange[] = [];
  const late: Decision[] = [];
  const warnings: Warning[] = [];
  const limiter = createLimiter({
    store: wrapStore(store),
    clock,
    internal: {
      timer,
      random: { next: () => 0 },
      scheduler: { afterTick: (work) => void setImmediate(work) },
    },
    telemetry: {
      onCircuitChange: (change) => void changes.push(change),
      answeredLate: (decision) => void late.push(decision),
      onWarning: (warning) => void warnings.push(warning),
    } as InternalTelemetry,
    policies,
    ...rest,
  });

  return {
    limiter,
    store,
    clock,
    timer,
    changes,
    late,
    warnings,
    expire: () => timer.advanceMs(TIMEOUT_MS),
    async goDown(policy = "opener", key = "opener") {
      // A failure in the tick of a success does not count.
      await settled();
      store.set("down", cluster ? key[0] : undefined);
      for (let time = 0; time < FAILURES_TO_OPEN; time += 1) {
        await limiter.check({ policy, key });
        await settled();
      }
    },
    async comeBack() {
      store.set("up");
      await timer.advanceMs(MAX_PROBE_WAIT_MS);
    },
  };
}

/** Returns the important fields of a decision. */
export function brief({ allowed, remaining, retryAfterMs, source }: Decision) {
  return { allowed, remaining, retryAfterMs, source };
}
