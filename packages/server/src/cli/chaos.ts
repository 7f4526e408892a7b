// `tidegate demo --chaos`: nodes share a Redis that is killed, started again, frozen and thawed, and three policies
// show how they do without it. The demo leaves nothing behind.

import { randomUUID } from "node:crypto";
import type { CircuitState, Limiter } from "tidegate";
import { systemTimers, type Timers } from "../runtime/timers.ts";
import { sayDuration } from "../words.ts";
import { LINE_WIDTH, type Period, sayCircuits, sayHeader, sayPeriod, UP } from "./chaos-report.ts";
import { CHECKS_PER_SECOND, policiesFor, startTraffic, Tally } from "./chaos-traffic.ts";
import { type Context, EXIT, type Output } from "./context.ts";
import { cutConnectionsTo } from "./cut-redis.ts";
import { closeNodes, openNodes } from "./demo-nodes.ts";
import { type FailingRedis, startOwnRedis } from "./failing-redis.ts";
import { createPaint, type Paint } from "./paint.ts";
import { stopSignal } from "./stop-signal.ts";

export interface ChaosOptions {
  /** An address. If left out, the demo starts a redis-server. */
  readonly redis?: string;
  readonly nodes: number;
  readonly seconds: number;
}

/** The faults, each after a share of the time. */
const SCHEDULE = [
  [0.25, "kill"],
  [0.5, "revive"],
  [0.7, "freeze"],
  [0.85, "thaw"],
] as const;

/** Runs the show until it is over or stopped. Throws if there is no Redis for it. */
export async function chaos(
  options: ChaosOptions,
  { stdout, environment }: Context,
  timers: Timers = systemTimers,
  stopped: Promise<void> = stopSignal(),
): Promise<number> {
  const { redis: given, nodes } = options;
  let redis: FailingRedis | undefined;
  let limiters: Limiter[] = [];
  try {
    redis = given === undefined ? await startOwnRedis(environment) : await cutConnectionsTo(given);
    const circuits = new Array<CircuitState>(nodes).fill("closed");
    limiters = await openNodes(
      { redis: redis.url, shownAs: given, nodes },
      policiesFor(nodes),
      timers,
      (node) => ({
        circuitChanged({ state }) {
          circuits[node] = state;
        },
      }),
    );
    const paint = createPaint(stdout, environment);
    const screen = createScreen(stdout);
    screen.write(introduce(options, redis, paint));
    await play({ ...options, redis, limiters, circuits, timers, stopped, screen, paint });
    return EXIT.ok;
  } finally {
    await closeNodes(limiters, timers);
    const farewell = await redis?.close();
    if (limiters.length > 0) stdout.write(`  ${farewell}\n`);
  }
}

function introduce({ nodes, seconds }: ChaosOptions, redis: FailingRedis, paint: Paint): string {
  const checks = CHECKS_PER_SECOND * nodes;
  const who = nodes === 1 ? "One node shares" : `${nodes} nodes share`;
  return `
  ${paint("bold", `${who} a Redis that will fail`)}: ${redis.name}.
  Each of three policies gets ${checks} checks per second and has a limit of ${checks / 2} per second. If Redis
  does not answer within 50 ms, onStoreFailure of the policy does: allow, deny, or local (each
  node enforces its share of the limit). Takes ${sayDuration(seconds * 1_000)}; Ctrl-C stops it.

${sayHeader(paint)}`;
}

interface Stage {
  readonly redis: FailingRedis;
  readonly limiters: readonly Limiter[];
  readonly circuits: readonly CircuitState[];
  readonly timers: Timers;
  readonly stopped: Promise<void>;
  readonly seconds: number;
  readonly screen: Screen;
  readonly paint: Paint;
}

/** Runs the traffic and the faults, then writes a line for each phase between two faults. */
async function play(stage: Stage): Promise<void> {
  const { redis, limiters, circuits, timers, stopped, seconds, screen, paint } = stage;
  const startedMs = timers.now();
  const phases: Period[] = [];
  let state = UP;
  let phase = { tally: new Tally(), fromMs: startedMs };
  let second = new Tally();
  let backMs: number | undefined;
  const event = (sentence: string) => {
    screen.write(`  ${paint("yellow", "*")} ${paint("bold", sentence)}`);
  };
  const endPhase = () => {
    const nowMs = timers.now();
    const lastedS = (nowMs - phase.fromMs) / 1_000;
    phases.push({ redis: state, circuits: "", seconds: lastedS, tally: phase.tally });
    phase = { tally: new Tally(), fromMs: nowMs };
  };
  const stopTraffic = startTraffic(limiters, `chaos:${randomUUID()}`, timers, (...answer) => {
    second.add(...answer);
    phase.tally.add(...answer);
    if (backMs === undefined || answer[1].source !== "store") return;
    event(`Redis decides again, ${sayDuration(timers.now() - backMs)} after it came back.`);
    backMs = undefined;
  });
  const cancel = timers.every(1_000, () => {
    const label = `${Math.round((timers.now() - startedMs) / 1_000)} s`;
    const period = { redis: state, circuits: sayCircuits(circuits), seconds: 1, tally: second };
    screen.writeSecond(sayPeriod(label, period, paint));
    second = new Tally();
  });
  /** Waits until a share of the time is over. Returns false if the user has stopped the show. */
  const until = async (share: number): Promise<boolean> => {
    return new Promise((resolve) => {
      const restMs = startedMs + share * seconds * 1_000 - timers.now();
      const cancelWait = timers.after(Math.max(restMs, 0), () => resolve(true));
      void stopped.then(cancelWait).then(() => resolve(false));
    });
  };
  try {
    for (const [share, fault] of SCHEDULE) {
      if (!(await until(share))) break;
      const sentence = await redis[fault]();
      endPhase();
      state = fault === "kill" || fault === "freeze" ? redis.states[fault] : UP;
      backMs = state === UP ? timers.now() : undefined;
      event(sentence);
    }
    await until(1);
  } finally {
    cancel();
    await stopTraffic();
  }
  endPhase();
  const lines = phases.map((one) => sayPeriod(`${one.seconds.toFixed(1)} s`, one, paint));
  screen.write(`\n  ${paint("bold", "Answers per second:")}\n${lines.join("\n")}\n`);
}

interface Screen {
  write(text: string): void;
  /** On a wide terminal, one second replaces the one before it. */
  writeSecond(line: string): void;
}

function createScreen(output: Output): Screen {
  const isLive = output.isTTY === true && (output.columns ?? 0) > LINE_WIDTH;
  let isOpen = false;
  return {
    write(text) {
      output.write(`${isOpen ? "\n" : ""}${text}\n`);
      isOpen = false;
    },
    writeSecond(line) {
      if (!isLive) return this.write(line);
      output.write(`${isOpen ? "\r\u001b[2K" : ""}${line}`);
      isOpen = true;
    },
  };
}
