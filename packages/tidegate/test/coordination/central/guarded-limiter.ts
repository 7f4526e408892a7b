// The set-up for tests of outages: a limiter on a manual clock, over a shared store that fails on command.
//
// The limiter guards such a store with a timeout and a circuit breaker. Five failures in a row open the circuit. Each
// policy's `onStoreFailure` then answers instead of the store, until a probe (a ping) succeeds. Jitter is fixed at its
// minimum, so the pauses before the probes are 50, 100, 200, and then always 250 ms.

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
  /** Takes the store down, and opens the circuit by failing checks. In a cluster, only the node of the key fails. */
  goDown(policy?: string, key?: string): Promise<void>;
  /** Brings the store back, and lets 500 ms pass, in which a probe detects it. */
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
  opener: { limits: [fixedWindow({ limit: 1_000_000, window: "1h" })], onStoreFailure: "allow" },
} as const satisfies Record<string, PolicyOptions>;

/** The failure policies with an answer of their own. "local" is a share among one node. */
export const ANSWERS = ["allow", "deny", "share"] as const;

/** The options of the store, beside those of the limiter. An `internal` replaces only the ports that it names. */
export interface GuardedLimiterOptions extends Partial<LimiterOptions> {
  /** Whether the store has several nodes. The first letter of a key names its node. */
  readonly cluster?: boolean;
  /** How many limiters share the store, by its own report. "share" divides a limit by this number. */
  readonly nodes?: number;
  /** State of the store at the start. */
  readonly mode?: Mode;
  /** The first connection of the store. Default: the store needs none. */
  readonly connecting?: () => Promise<void> | undefined;
}

/** The default timeout of a policy. */
const TIMEOUT_MS = 50;
const FAILURES_TO_OPEN = 5;
/** The longest wait between two probes of an open circuit. */
const MAX_PROBE_WAIT_MS = 500;

/** Creates the limiter. By default, the store reports that two nodes share it. */
export function createGuardedLimiter(
  policies: Readonly<Record<string, PolicyOptions>> = POLICIES,
  options: GuardedLimiterOptions = {},
): GuardedLimiter {
  const {
    cluster = false,
    nodes = 2,
    mode = "up",
    connecting,
    internal,
    ...limiterOptions
  } = options;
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
      ...internal,
    },
    telemetry: {
      onCircuitChange: (change) => void changes.push(change),
      answeredLate: (decision) => void late.push(decision),
      onWarning: (warning) => void warnings.push(warning),
    } as InternalTelemetry,
    policies,
    ...limiterOptions,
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

/** Creates the limiter, and waits until its first announcement to the store has told it the number of nodes. */
export async function startGuardedLimiter(
  policies?: Readonly<Record<string, PolicyOptions>>,
  options?: GuardedLimiterOptions,
): Promise<GuardedLimiter> {
  const guarded = createGuardedLimiter(policies, options);
  await settled();
  return guarded;
}

/** Returns the fields of a decision that `allowedBy` and `deniedBy` describe. */
export function brief({ allowed, remaining, retryAfterMs, source }: Decision) {
  return { allowed, remaining, retryAfterMs, source };
}

/** Returns the expected `brief` of an allowed request. */
export function allowedBy(source: Decision["source"], { remaining }: Pick<Decision, "remaining">) {
  return { allowed: true, remaining, retryAfterMs: 0, source };
}

/** Returns the expected `brief` of a denied request. A `retryAfterMs` of null means that no wait would help. */
export function deniedBy(
  source: Decision["source"],
  { remaining, retryAfterMs }: Pick<Decision, "remaining" | "retryAfterMs">,
) {
  return { allowed: false, remaining, retryAfterMs, source };
}
