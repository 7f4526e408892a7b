// The demo: nodes share one limit in a Redis. Then it is killed, started again, frozen and thawed, and four
// policies show how they do without it. The demo leaves nothing behind.

import { randomUUID } from "node:crypto";
import type { CircuitState, Limiter } from "tidegate";
import { cutConnectionsTo } from "./cut-redis.ts";
import { type FailingRedis, startOwnRedis } from "./failing-redis.ts";
import { closeNodes, openNodes } from "./nodes.ts";
import {
  describeCircuits,
  describeHeader,
  describeVerdict,
  formatPeriod,
  LINE_WIDTH,
  type Period,
  UP,
} from "./report.ts";
import { SHARED, shareLimit } from "./shared-limit.ts";
import { formatDuration, paint } from "./terminal.ts";
import { within } from "./timers.ts";
import {
  BURST,
  CHECKS_PER_SECOND,
  DemoTally,
  LIMIT_PER_SECOND,
  policiesFor,
  startTraffic,
  TIMEOUT_MS,
} from "./traffic.ts";

export interface DemoOptions {
  /** An address. If left out, the demo starts a redis-server. */
  readonly redis: string | undefined;
  readonly nodes: number;
  readonly seconds: number;
}

/** The faults, at equal distances. */
const FAULTS = ["kill", "revive", "freeze", "thaw"] as const;

/** Runs the show until it is over or stopped. Returns whether the limit was kept. Throws without a Redis. */
export async function demo(options: DemoOptions, stopped: Promise<void>): Promise<boolean> {
  const { redis: given, nodes } = options;
  let redis: FailingRedis | undefined;
  let limiters: Limiter[] = [];
  try {
    redis = given === undefined ? await startOwnRedis() : await cutConnectionsTo(given);
    const circuits = new Array<CircuitState>(nodes).fill("closed");
    limiters = await openNodes(
      { redis: redis.url, shownAs: given, nodes },
      { ...SHARED, ...policiesFor(nodes) },
      (node) => ({
        // The demo breaks its Redis on purpose, and shows the effects itself.
        onWarning() {},
        onCircuitChange({ state }) {
          circuits[node] = state;
        },
      }),
    );
    const screen = createScreen(process.stdout);
    const who = nodes === 1 ? "One node uses" : `${nodes} nodes share`;
    screen.write(`
  ${paint("bold", `${who} a Redis that will fail`)}: ${redis.name}.
  A node is a limiter in this process, with its own connection.`);
    // A new key for each run, because a given Redis may still have the counts of the last one.
    const key = `demo:${randomUUID()}`;
    const { isKept, text } = await shareLimit(limiters, key);
    screen.write(`${text}\n${introduceFaults(options)}`);
    await play({ ...options, redis, limiters, key, circuits, stopped, screen });
    return isKept;
  } finally {
    await closeNodes(limiters);
    const farewell = await redis?.close();
    if (limiters.length > 0) console.log(`  ${farewell}`);
  }
}

function introduceFaults({ nodes, seconds }: DemoOptions): string {
  const checks = CHECKS_PER_SECOND * nodes;
  return `
  ${paint("bold", "2. Redis fails.")} Four policies each get ${checks} checks per second, and allow \
${LIMIT_PER_SECOND} (after a burst of ${BURST * nodes}).
     If Redis (the store) does not answer within ${TIMEOUT_MS} ms, onStoreFailure of the policy does: allow, deny,
     local (each node allows the whole limit) or share (the nodes divide the limit).
     A node whose circuit is open does not wait for Redis. Takes ${formatDuration(seconds * 1_000)}; Ctrl-C stops it.

${describeHeader()}`;
}

interface Stage {
  readonly redis: FailingRedis;
  readonly limiters: readonly Limiter[];
  readonly key: string;
  readonly circuits: readonly CircuitState[];
  readonly stopped: Promise<void>;
  readonly seconds: number;
  readonly screen: Screen;
}

/** Runs the traffic and the faults, then writes a line for each phase between two faults. */
async function play(stage: Stage): Promise<void> {
  const { redis, limiters, key, circuits, stopped, seconds, screen } = stage;
  const startedMs = performance.now();
  const phases: Period[] = [];
  let state = UP;
  let phase = { tally: new DemoTally(), fromMs: startedMs };
  let second = new DemoTally();
  const all = new DemoTally();
  let backMs: number | undefined;
  const event = (sentence: string) => {
    screen.write(`  ${paint("yellow", "*")} ${paint("bold", sentence)}`);
  };
  const endPhase = () => {
    const nowMs = performance.now();
    const lastedS = (nowMs - phase.fromMs) / 1_000;
    phases.push({ redis: state, circuits: "", seconds: lastedS, tally: phase.tally });
    phase = { tally: new DemoTally(), fromMs: nowMs };
  };
  const stopTraffic = startTraffic(limiters, key, (...answer) => {
    for (const tally of [second, phase.tally, all]) tally.add(...answer);
    if (backMs === undefined || answer[1].source !== "store") return;
    event(`Redis decides again, ${formatDuration(performance.now() - backMs)} after it came back.`);
    backMs = undefined;
  });
  const faultAt = (count: number) =>
    FAULTS.find((_, index) => Math.round(((index + 1) * seconds) / (FAULTS.length + 1)) === count);
  try {
    let fromMs = startedMs;
    for (let count = 1; count <= seconds; count += 1) {
      const isStopped = await within(1_000, stopped);
      if (isStopped) break;
      const lastedS = (performance.now() - fromMs) / 1_000;
      const period = {
        redis: state,
        circuits: describeCircuits(circuits),
        seconds: lastedS,
        tally: second,
      };
      screen.writeSecond(formatPeriod(`${count} s`, period));
      [second, fromMs] = [new DemoTally(), performance.now()];
      const fault = faultAt(count);
      if (fault === undefined) continue;
      const sentence = await redis[fault]();
      endPhase();
      state = fault === "kill" || fault === "freeze" ? redis.states[fault] : UP;
      backMs = state === UP ? performance.now() : undefined;
      event(sentence);
    }
  } finally {
    await stopTraffic();
  }
  endPhase();
  const lines = phases.map((one) => formatPeriod(`${one.seconds.toFixed(1)} s`, one));
  screen.write(`\n  ${paint("bold", "Answers per second:")}\n${lines.join("\n")}\n`);
  screen.write(describeVerdict(all));
}

interface Screen {
  write(text: string): void;
  /** On a wide terminal, one second replaces the one before it. */
  writeSecond(line: string): void;
}

function createScreen(output: NodeJS.WriteStream): Screen {
  const isLive = output.isTTY && output.columns > LINE_WIDTH;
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
