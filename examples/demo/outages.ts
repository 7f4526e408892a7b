// The second part of the demo: sends steady traffic while Redis fails and recovers. Prints a line for each second, and
// at the end one for each phase, which is the time between two actions on Redis.

import type { CircuitState, Decision, Limiter } from "tidegate";
import type { FailingRedis } from "./failing-redis.ts";
import { formatCircuits, formatPeriod, formatVerdict, type Period, UP } from "./report.ts";
import { formatDuration, paint, type Screen } from "./terminal.ts";
import { within } from "./timers.ts";
import { DemoTally, startTraffic } from "./traffic.ts";

/** The methods of FailingRedis that break and repair it. They are called in this order, at equal distances. */
const ACTIONS = ["kill", "revive", "freeze", "thaw"] as const;
type Action = (typeof ACTIONS)[number];

interface OutageOptions {
  readonly redis: FailingRedis;
  readonly limiters: readonly Limiter[];
  readonly key: string;
  /** The current state of each node's circuit breaker. The caller keeps it up to date. */
  readonly circuits: readonly CircuitState[];
  /** Resolves if the user ends the demo early. */
  readonly stopped: Promise<void>;
  readonly seconds: number;
  readonly screen: Screen;
}

export async function runOutages(options: OutageOptions): Promise<void> {
  const { redis, limiters, key, circuits, stopped, seconds, screen } = options;
  const announce = (sentence: string) =>
    screen.write(`  ${paint("yellow", "*")} ${paint("bold", sentence)}`);

  const total = new DemoTally();
  const currentSecond = new PeriodRecorder();
  const currentPhase = new PeriodRecorder();
  const recovery = new RecoveryWatch(announce);
  const stopTraffic = startTraffic(limiters, key, (mode, decision, timing) => {
    for (const tally of [currentSecond.tally, currentPhase.tally, total]) {
      tally.add(mode, decision, timing);
    }
    recovery.observe(decision);
  });

  const phases: Period[] = [];
  let redisState = UP;
  try {
    for (let second = 1; second <= seconds; second += 1) {
      // Sleeps for a second, unless the user stops the demo first.
      const isStopped = await within(1_000, stopped);
      if (isStopped) break;

      const period = currentSecond.endPeriod(redisState, formatCircuits(circuits));
      screen.writeStatus(formatPeriod(`${second} s`, period));

      const action = findDueAction(second, seconds);
      if (action === undefined) continue;

      const description = await redis[action]();
      phases.push(currentPhase.endPeriod(redisState));
      redisState = stateAfter(action, redis);
      if (redisState === UP) recovery.start();
      else recovery.cancel();
      announce(description);
    }
  } finally {
    await stopTraffic();
  }
  phases.push(currentPhase.endPeriod(redisState));

  screen.write(formatPhases(phases));
  screen.write(formatVerdict(total));
}

function formatPhases(phases: readonly Period[]): string {
  const lines = phases.map((phase) => formatPeriod(`${phase.seconds.toFixed(1)} s`, phase));
  return `\n  ${paint("bold", "Answers per second:")}\n${lines.join("\n")}\n`;
}

function stateAfter(action: Action, redis: FailingRedis): string {
  return action === "kill" || action === "freeze" ? redis.states[action] : UP;
}

/** Returns the action that is due after this second, if there is one. */
function findDueAction(second: number, totalSeconds: number): Action | undefined {
  const phaseCount = ACTIONS.length + 1;
  return ACTIONS.find(
    (_, index) => Math.round(((index + 1) * totalSeconds) / phaseCount) === second,
  );
}

/** Counts the decisions of consecutive periods. */
class PeriodRecorder {
  tally = new DemoTally();
  #startMs = performance.now();

  /** Returns the period that ends now, and begins the next. */
  endPeriod(redis: string, circuits = ""): Period {
    const nowMs = performance.now();
    const period = { redis, circuits, seconds: (nowMs - this.#startMs) / 1_000, tally: this.tally };

    this.tally = new DemoTally();
    this.#startMs = nowMs;
    return period;
  }
}

/** Announces the time from the return of Redis to its first decision. */
class RecoveryWatch {
  readonly #announce: (sentence: string) => void;
  #returnedAtMs: number | undefined;

  constructor(announce: (sentence: string) => void) {
    this.#announce = announce;
  }

  start(): void {
    this.#returnedAtMs = performance.now();
  }

  cancel(): void {
    this.#returnedAtMs = undefined;
  }

  observe({ source }: Decision): void {
    if (this.#returnedAtMs === undefined || source !== "store") return;

    const duration = formatDuration(performance.now() - this.#returnedAtMs);
    this.#announce(`Redis decides again, ${duration} after it came back.`);
    this.#returnedAtMs = undefined;
  }
}
