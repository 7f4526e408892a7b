// The second part of the demo: sends steady traffic while Redis fails and recovers. Prints a line for each second, and
// at the end one for each phase, which is the time between two faults.

import type { CircuitState, Limiter } from "tidegate";
import type { FailingRedis } from "./failing-redis.ts";
import { describeCircuits, describeVerdict, formatPeriod, type Period, UP } from "./report.ts";
import { formatDuration, paint, type Screen } from "./terminal.ts";
import { within } from "./timers.ts";
import { DemoTally, startTraffic } from "./traffic.ts";

/** The methods of FailingRedis that are called, in this order and at equal distances. */
const FAULTS = ["kill", "revive", "freeze", "thaw"] as const;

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
  const phases: Period[] = [];
  let redisState = UP;
  /** Set from the return of Redis until its first decision. */
  let returnedAtMs: number | undefined;

  const stopTraffic = startTraffic(limiters, key, (mode, decision, timing) => {
    for (const tally of [currentSecond.tally, currentPhase.tally, total])
      tally.add(mode, decision, timing);

    if (returnedAtMs !== undefined && decision.source === "store") {
      const recovery = formatDuration(performance.now() - returnedAtMs);
      announce(`Redis decides again, ${recovery} after it came back.`);
      returnedAtMs = undefined;
    }
  });

  try {
    for (let second = 1; second <= seconds; second += 1) {
      const isStopped = await within(1_000, stopped);
      if (isStopped) break;

      const period = currentSecond.endPeriod(redisState, describeCircuits(circuits));
      screen.writeStatus(formatPeriod(`${second} s`, period));

      const fault = findFault(second, seconds);
      if (fault === undefined) continue;

      const description = await redis[fault]();
      phases.push(currentPhase.endPeriod(redisState));
      redisState = fault === "kill" || fault === "freeze" ? redis.states[fault] : UP;
      returnedAtMs = redisState === UP ? performance.now() : undefined;
      announce(description);
    }
  } finally {
    await stopTraffic();
  }
  phases.push(currentPhase.endPeriod(redisState));

  const lines = phases.map((phase) => formatPeriod(`${phase.seconds.toFixed(1)} s`, phase));
  screen.write(`\n  ${paint("bold", "Answers per second:")}\n${lines.join("\n")}\n`);
  screen.write(describeVerdict(total));
}

/** Returns the fault that is due after this second, if there is one. */
function findFault(second: number, totalSeconds: number) {
  const phaseCount = FAULTS.length + 1;
  return FAULTS.find(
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
