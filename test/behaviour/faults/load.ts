// The load of one node of the fault suite, and the count of its decisions. In each turn, it checks four keys under
// every failure policy ("mode"): HOT_KEY, which is used up before the fault; a key of a small pool, which runs out
// during its phase; a cold key, which is practically new; and SUM_KEY, which never runs out.

import type { Decision, Limiter } from "tidegate";
import type { OnStoreFailure } from "../../../packages/tidegate/src/policy/policy-options.ts";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { splitId } from "../../../packages/tidegate/test/support/split-id.ts";
import {
  HOT_KEY,
  type ModeReport,
  monotonicMs,
  type Phase,
  POOL_KEYS,
  policyName,
  SUM_KEY,
  sumPolicyName,
} from "./orders.ts";

/** Interval between two turns. Each turn sends four checks for every failure policy. */
const TURN_INTERVAL_MS = 10;

/** Enough keys that each of them is practically new when it returns. */
const COLD_KEYS = 2_000;
/** Durations kept for each failure policy: the latest ones. They are outside the heap, which is measured. */
const MAX_DURATIONS = 2 ** 19;

/** Sources of decisions that come from the store. */
const STORE_SOURCES = new Set(["store", "cache", "credit"]);

interface Check {
  readonly mode: OnStoreFailure;
  readonly policy: string;
  readonly key: string;
  readonly id?: string;
}

export class Load {
  readonly modes: Record<string, ModeReport> = {};
  /** Failure policies under which the store's last decision on HOT_KEY was a denial. */
  readonly spent = new Set<OnStoreFailure>();
  phase: Phase = "before";
  /** Longest delay of a turn since the fault began. */
  stallMs = 0;
  /** Total time for which block() has stopped the event loop. */
  #blockedMs = 0;
  readonly #limiter: Limiter;
  readonly #node: string;
  readonly #durationsByMode: Record<string, DurationRing> = {};
  readonly #pending = new Set<Promise<void>>();
  #turn = 0;
  #cancel: (() => void) | undefined;

  /** @param node prefix of the keys that only this node uses. */
  constructor(limiter: Limiter, modes: readonly OnStoreFailure[], node: string) {
    this.#limiter = limiter;
    this.#node = node;
    for (const mode of modes) {
      this.modes[mode] = emptyReport();
      this.#durationsByMode[mode] = new DurationRing();
    }
  }

  get isRunning(): boolean {
    return this.#cancel !== undefined;
  }

  /** Schedules the next turn, which in turn schedules the one after it. */
  start(): void {
    const dueMs = monotonicMs() + TURN_INTERVAL_MS;
    this.#cancel = systemTimer.after(TURN_INTERVAL_MS, () => {
      if (this.phase !== "before") this.stallMs = Math.max(this.stallMs, monotonicMs() - dueMs);
      this.start();
      this.#sendTurn();
    });
  }

  /** Ends the load, and resolves when every check is settled. */
  async stop(): Promise<void> {
    this.#cancel?.();
    this.#cancel = undefined;
    // A check with an id always goes to the store, and first pays for the units that were allowed on credit. End with
    // such a check, so that Redis holds all units of SUM_KEY.
    if (!this.#turnHasId()) this.#sendTurn();
    await Promise.all(this.#pending);
    for (const [mode, times] of Object.entries(this.#durationsByMode)) {
      this.modes[mode]!.durationsMs = times.durationsMs();
      this.modes[mode]!.waitsMs = times.waitsMs();
    }
  }

  /** Blocks the event loop for a while, with checks in flight. */
  block(ms: number): void {
    this.#sendTurn();
    const endMs = monotonicMs() + ms;
    // Wait until the checks are sent.
    setImmediate(() => {
      while (monotonicMs() < endMs) {
        // Spin, so that nothing else runs.
      }
      this.#blockedMs += ms;
    });
  }

  #sendTurn(): void {
    this.#turn += 1;
    const pool = `${poolOf(this.phase)}-${this.#turn % POOL_KEYS}`;
    const cold = `cold-${this.#node}-${this.#turn % COLD_KEYS}`;

    for (const mode of Object.keys(this.modes) as OnStoreFailure[]) {
      const policy = policyName(mode);
      for (const key of [HOT_KEY, pool, cold]) this.#track({ mode, policy, key });
      const id = this.#turnHasId() ? { id: `${this.#node}-${this.#turn}` } : {};
      this.#track({ mode, policy: sumPolicyName(mode), key: SUM_KEY, ...id });
    }
  }

  /** Every second check of SUM_KEY has an id, which needs a second key in Redis. */
  #turnHasId(): boolean {
    return this.#turn % 2 === 0;
  }

  #track(check: Check): void {
    const inFlight = this.#send(check).finally(() => this.#pending.delete(inFlight));
    this.#pending.add(inFlight);
  }

  async #send({ mode, ...request }: Check): Promise<void> {
    const report = this.modes[mode]!;
    const { phase } = this;
    const blockedMs = this.#blockedMs;
    report.asked += 1;

    const askedAtMs = monotonicMs();
    let decision: Decision;
    try {
      decision = await this.#limiter.check(...splitId(request));
    } catch (error) {
      report.answered += 1;
      report.rejected.push(String(error));
      return;
    }
    report.answered += 1;

    const atMs = monotonicMs();
    if (phase !== "before") {
      this.#durationsByMode[mode]!.add(atMs - askedAtMs, this.#blockedMs - blockedMs);
    }
    if (request.key === HOT_KEY && STORE_SOURCES.has(decision.source)) {
      if (decision.allowed) this.spent.delete(mode);
      else this.spent.add(mode);
    }
    countDecision(report, phase, request.key, decision, atMs);
  }
}

/** The latest durations of decisions, and how much of each the node was blocked on purpose. */
class DurationRing {
  readonly #durations = new Float64Array(MAX_DURATIONS);
  readonly #blocked = new Float64Array(MAX_DURATIONS);
  #count = 0;

  add(durationMs: number, blockedMs: number): void {
    this.#durations[this.#count % MAX_DURATIONS] = durationMs;
    this.#blocked[this.#count % MAX_DURATIONS] = blockedMs;
    this.#count += 1;
  }

  durationsMs(): number[] {
    return Array.from(this.#durations.subarray(0, this.#count));
  }

  waitsMs(): number[] {
    return this.durationsMs().map((durationMs, index) => durationMs - this.#blocked[index]!);
  }
}

/** Adds a decision to the report. Cold keys appear only in the tally, because there are too many to list. */
function countDecision(
  report: ModeReport,
  phase: Phase,
  key: string,
  decision: Decision,
  atMs: number,
) {
  const { source, allowed } = decision;
  const name = `${phase} ${source}`;
  report.tally[name] ??= { allowed: 0, denied: 0 };
  report.tally[name][allowed ? "allowed" : "denied"] += 1;

  const isDownOnCredit = phase === "down" && source === "credit";
  if (isDownOnCredit && allowed) report.lastCreditAtMs = atMs;

  if (key.startsWith("cold-")) return;

  if (allowed) {
    const taken = `${key} ${phase} ${source}`;
    report.allowed[taken] = (report.allowed[taken] ?? 0) + 1;
  }

  if (phase === "down") countDuringOutage(report, key, source);

  // HOT_KEY may be denied from the cache.
  if (phase === "after" && source === "store" && key !== HOT_KEY) {
    report.recoveredAtMs[key] ??= atMs;
  }
}

function countDuringOutage(
  { outageKeys }: ModeReport,
  key: string,
  source: Decision["source"],
): void {
  outageKeys[key] ??= { all: 0, degraded: 0 };
  outageKeys[key].all += 1;
  if (!STORE_SOURCES.has(source)) outageKeys[key].degraded += 1;
}

/** The keys of an outage stay the same until it ends. */
function poolOf(phase: Phase): string {
  return phase === "before" || phase === "after" ? phase : "outage";
}

function emptyReport(): ModeReport {
  return {
    asked: 0,
    answered: 0,
    rejected: [],
    durationsMs: [],
    waitsMs: [],
    tally: {},
    allowed: {},
    sumRemaining: Number.NaN,
    late: 0,
    lastCreditAtMs: Number.NaN,
    outageKeys: {},
    recoveredAtMs: {},
  };
}
