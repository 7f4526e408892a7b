// The traffic of the demo: every node checks every policy 20 times a second. A tally counts the answers.

import {
  type Decision,
  type Limiter,
  type PolicyOptions,
  type Source,
  tokenBucket,
} from "tidegate";
import { watchStalls } from "./stalls.ts";
import { every } from "./timers.ts";

/** The policies, each named after its `onStoreFailure`. */
export const MODES = ["allow", "deny", "local", "share"] as const;
export type Mode = (typeof MODES)[number];

/** Checks of one policy by one node. */
export const CHECKS_PER_SECOND = 20;
/** Below the checks of one node, so that "local" denies some too. */
export const LIMIT_PER_SECOND = 12;
/** The capacity of the limit, for each node. */
export const BURST = 2;

/** The default timeout of a policy. */
export const TIMEOUT_MS = 50;
/** A timeout passes in five timers, and each may fire a millisecond or two late. */
export const TOLERANCE_MS = 10;

/** The time of an answer. */
export interface DemoTiming {
  readonly tookMs: number;
  /** The part of that time in which the machine did not run this process. */
  readonly stalledMs: number;
}

/** Creates the policies: one limit for all nodes, and four ways to do without Redis. */
export function policiesFor(nodes: number): Record<string, PolicyOptions> {
  const limits = [tokenBucket({ capacity: BURST * nodes, refill: `${LIMIT_PER_SECOND}/s` })];
  return Object.fromEntries(MODES.map((mode) => [mode, { limits, onStoreFailure: mode }]));
}

/** Counts the answers of a period. */
export class DemoTally {
  answers = 0;
  slowest: DemoTiming = { tookMs: 0, stalledMs: 0 };
  /** Number of answers that were late only by stalls. */
  stalled = 0;
  /** Number of answers that were late even without their stalls. */
  missed = 0;
  /** The longest time of an answer without its stalls. */
  ownMs = 0;
  readonly counts = new Map(
    MODES.map((mode) => [mode, { allowed: 0, denied: 0, sources: new Map<Source, number>() }]),
  );

  add(mode: Mode, { allowed, source }: Decision, timing: DemoTiming): void {
    const count = this.counts.get(mode)!;
    count[allowed ? "allowed" : "denied"] += 1;
    count.sources.set(source, (count.sources.get(source) ?? 0) + 1);
    this.answers += 1;
    if (timing.tookMs > this.slowest.tookMs) this.slowest = timing;
    this.ownMs = Math.max(this.ownMs, timing.tookMs - timing.stalledMs);
    const lateMs = timing.tookMs - TIMEOUT_MS - TOLERANCE_MS;
    if (lateMs > 0) this[lateMs <= timing.stalledMs ? "stalled" : "missed"] += 1;
  }
}

/** Starts the checks. Returns a function that stops them and waits for those in flight. */
export function startTraffic(
  limiters: readonly Limiter[],
  key: string,
  answered: (mode: Mode, decision: Decision, timing: DemoTiming) => void,
): () => Promise<unknown> {
  const inFlight = new Set<Promise<void>>();
  const stalls = watchStalls();
  const check = async (limiter: Limiter, mode: Mode) => {
    const [stalledMs, startedMs] = [stalls.totalMs(), performance.now()];
    const decision = await limiter.check({ policy: mode, key });
    const tookMs = performance.now() - startedMs;
    answered(mode, decision, { tookMs, stalledMs: stalls.totalMs() - stalledMs });
  };
  const cancel = every(1_000 / CHECKS_PER_SECOND, () => {
    for (const limiter of limiters) {
      for (const mode of MODES) {
        const checked = check(limiter, mode).finally(() => inFlight.delete(checked));
        inFlight.add(checked);
      }
    }
  });
  return () => {
    cancel();
    return Promise.all(inFlight).finally(stalls.stop);
  };
}
