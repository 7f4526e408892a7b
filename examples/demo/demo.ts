// The demo, in two parts. First several nodes share one limit in a Redis. Then that Redis is killed, restarted, frozen
// and thawed, and four policies show how they do without it. The demo leaves nothing behind.

import { randomUUID } from "node:crypto";
import type { CircuitState, Limiter, Telemetry } from "tidegate";
import { type FailingRedis, startOwnRedis } from "./failing-redis.ts";
import { closeNodes, openNodes } from "./nodes.ts";
import { runOutages } from "./outages.ts";
import { startRedisProxy } from "./redis-proxy.ts";
import { formatHeader, LINE_WIDTH } from "./report.ts";
import { SHARED_LIMIT_POLICIES, shareLimit } from "./shared-limit.ts";
import { createScreen, formatDuration, paint } from "./terminal.ts";
import { BURST, CHECKS_PER_SECOND, LIMIT_PER_SECOND, policiesFor, TIMEOUT_MS } from "./traffic.ts";

export interface DemoOptions {
  /** The URL of a Redis. If left out, the demo starts a redis-server. */
  readonly redis: string | undefined;
  readonly nodes: number;
  readonly seconds: number;
}

/** Runs until the demo is over or `stopped` resolves. Returns whether the limit was kept. Throws without a Redis. */
export async function demo(options: DemoOptions, stopped: Promise<void>): Promise<boolean> {
  const { redis: givenUrl, nodes, seconds } = options;
  const redis = givenUrl === undefined ? await startOwnRedis() : await startRedisProxy(givenUrl);

  const { circuits, telemetryOf } = watchCircuits(nodes);

  let limiters: Limiter[] = [];
  try {
    const policies = { ...SHARED_LIMIT_POLICIES, ...policiesFor(nodes) };
    limiters = await openNodes({ url: redis.url, shownAs: givenUrl, nodes }, policies, telemetryOf);
    const screen = createScreen(process.stdout, LINE_WIDTH);
    screen.write(introduceNodes(nodes, redis));

    // Each run has a new key, because a given Redis may still have the counts of the last one.
    const key = `demo:${randomUUID()}`;
    const { wasLimitKept, text } = await shareLimit(limiters, key);
    screen.write(`${text}\n${introduceFaults(options)}`);

    await runOutages({ redis, limiters, key, circuits, stopped, seconds, screen });
    return wasLimitKept;
  } finally {
    await closeNodes(limiters);
    const farewell = await redis.close();
    // If the nodes could not connect, only the error is shown.
    const hasStarted = limiters.length > 0;
    if (hasStarted) console.log(`  ${farewell}`);
  }
}

/** Returns the telemetry for each node, and an array in which it keeps the state of that node's circuit breaker. */
function watchCircuits(nodes: number) {
  const circuits = new Array<CircuitState>(nodes).fill("closed");
  const telemetryOf = (node: number): Telemetry => ({
    // The demo breaks its Redis on purpose, and shows the effects itself.
    onWarning() {},
    onCircuitChange({ state }) {
      circuits[node] = state;
    },
  });
  return { circuits, telemetryOf };
}

function introduceNodes(nodes: number, redis: FailingRedis): string {
  const subject = nodes === 1 ? "One node uses" : `${nodes} nodes share`;
  return `
  ${paint("bold", `${subject} a Redis that will fail`)}: ${redis.name}.
  A node is a limiter in this process, with its own connection.`;
}

function introduceFaults({ nodes, seconds }: DemoOptions): string {
  const checks = CHECKS_PER_SECOND * nodes;
  const heading = paint("bold", "2. Redis fails.");
  const limit = `${LIMIT_PER_SECOND} (after a burst of ${BURST * nodes})`;
  return `
  ${heading} Four policies each get ${checks} checks per second, and allow ${limit}.
     If Redis (the store) does not answer within ${TIMEOUT_MS} ms, onStoreFailure of the policy does: allow, deny,
     local (each node allows the whole limit) or share (the nodes divide the limit).
     A node whose circuit is open does not wait for Redis. Takes ${formatDuration(seconds * 1_000)}; Ctrl-C stops it.

${formatHeader()}`;
}
