// The traffic of the demo: every node checks every policy 20 times a second. A tally counts the decisions.

import {
  type Decision,
  type Limiter,
  type PolicyOptions,
  type Source,
  tokenBucket,
} from "tidegate";
import { watchStalls } from "./stalls.ts";
import { every } from "./timers.ts";

/** The values of `onStoreFailure`. The demo has one policy for each mode, with the name of that mode. */
export const MODES = ["allow", "deny", "local", "share"] as const;
export type Mode = (typeof MODES)[number];

/** Checks of one policy by one node. */
export const CHECKS_PER_SECOND = 20;
/** Lower than CHECKS_PER_SECOND, so that a node denies some checks even when it has the whole limit to itself. */
export const LIMIT_PER_SECOND = 12;
/** The capacity of the limit, for each node. */
export const BURST = 2;

/** The timeout of the policies. It is that of the service, because Redis is on this machine. */
export const TIMEOUT_MS = 50;
/** The limiter measures its timeout with five timers in a row, and each may fire a millisecond or two late. */
export const TOLERANCE_MS = 10;

/** The duration of a check. */
export interface DemoTiming {
  readonly tookMs: number;
  /** The time in stalls, during which a busy machine did not run this process. */
  readonly stalledMs: number;
}

/** Creates the policies: one limit for all nodes, and four ways to do without Redis. */
export function policiesFor(nodes: number): Record<string, PolicyOptions> {
  const limits = [tokenBucket({ capacity: BURST * nodes, refill: `${LIMIT_PER_SECOND}/s` })];
  return Object.fromEntries(
    MODES.map((mode) => [mode, { limits, timeout: TIMEOUT_MS, onStoreFailure: mode }]),
  );
}

/** The decisions of one policy. */
interface PolicyCounts {
  allowed: number;
  denied: number;
  readonly bySource: Map<Source, number>;
}

const noCounts = (): PolicyCounts => ({ allowed: 0, denied: 0, bySource: new Map() });

/** Counts the decisions of a period, and how many of them exceeded the timeout. */
export class DemoTally {
  readonly byPolicy: Record<Mode, PolicyCounts> = {
    allow: noCounts(),
    deny: noCounts(),
    local: noCounts(),
    share: noCounts(),
  };
  checks = 0;
  /** Checks that exceeded the timeout only because the machine stalled. */
  excusedLate = 0;
  /** Checks that exceeded the timeout even after subtracting the stalls. */
  unexcusedLate = 0;
  slowest: DemoTiming = { tookMs: 0, stalledMs: 0 };
  /** The longest duration after subtracting the stalls. */
  slowestWithoutStallsMs = 0;

  add(mode: Mode, { allowed, source }: Decision, timing: DemoTiming): void {
    const counts = this.byPolicy[mode];
    counts[allowed ? "allowed" : "denied"] += 1;
    counts.bySource.set(source, (counts.bySource.get(source) ?? 0) + 1);
    this.checks += 1;

    const { tookMs, stalledMs } = timing;
    const withoutStallsMs = tookMs - stalledMs;
    if (tookMs > this.slowest.tookMs) this.slowest = timing;
    this.slowestWithoutStallsMs = Math.max(this.slowestWithoutStallsMs, withoutStallsMs);

    const maxMs = TIMEOUT_MS + TOLERANCE_MS;
    if (withoutStallsMs > maxMs) this.unexcusedLate += 1;
    else if (tookMs > maxMs) this.excusedLate += 1;
  }
}

/** Starts the checks. Returns a function that stops them and waits for those in flight. */
export function startTraffic(
  limiters: readonly Limiter[],
  key: string,
  onDecision: (mode: Mode, decision: Decision, timing: DemoTiming) => void,
): () => Promise<unknown> {
  const inFlight = new Set<Promise<void>>();
  const stalls = watchStalls();

  async function check(limiter: Limiter, mode: Mode) {
    const stalledBeforeMs = stalls.totalMs();
    const startedMs = performance.now();
    const decision = await limiter.check({ policy: mode, key });
    const tookMs = performance.now() - startedMs;
    onDecision(mode, decision, { tookMs, stalledMs: stalls.totalMs() - stalledBeforeMs });
  }

  const stopTimer = every(1_000 / CHECKS_PER_SECOND, () => {
    for (const limiter of limiters) {
      for (const mode of MODES) {
        const pending = check(limiter, mode).finally(() => inFlight.delete(pending));
        inFlight.add(pending);
      }
    }
  });

  return () => {
    stopTimer();
    return Promise.all(inFlight).finally(stalls.stop);
  };
}
