// The soak: three services on Redis and three with gossip, under traffic, while random events hit them.

import assert from "node:assert/strict";
import { createSeededRandom, type SeededRandom } from "../../support/seeded-random.ts";
import { monotonicMs } from "../faults/orders.ts";
import { pass } from "../faults/run-fault.ts";
import { Auditor, type SoakEvent } from "./audit.ts";
import { type Gauges, readGauges } from "./growth.ts";
import { startFailingRedis } from "./redis-events.ts";
import { Services } from "./services.ts";

/** This node runs from the start to the end, because a restart would hide a leak. */
const ELDER = 2;

/** Of each service, after a failure. Enough for the stack of a crash. */
const LOG_LINES = 25;

export interface SoakOptions {
  readonly sharing: "redis" | "gossip";
  /** The run goes on until each kind of event has happened. */
  readonly durationMs: number;
  /** Chooses the events. The timing of real processes differs from run to run. */
  readonly seed: number;
  /** Called after each event. */
  readonly progress?: (event: string, gauges: Gauges) => void;
}

/** @throws AssertionError if a count is out of its bounds, or a call fails without a cause. */
export async function soak({ sharing, durationMs, seed, progress }: SoakOptions) {
  const random = createSeededRandom(seed);
  const redis = sharing === "redis" ? await startFailingRedis(random) : undefined;
  const services = new Services(redis?.url);
  const happened: Record<string, number> = {};
  const samples: Gauges[] = [];
  let auditor: Auditor | undefined;
  try {
    await services.startAll();
    auditor = new Auditor(services, createSeededRandom(seed + 1));
    const events = {
      ...nodeEvents(services, random),
      override: auditor.override,
      ...redis?.events,
    };
    const endMs = monotonicMs() + durationMs;
    const due = Object.entries<SoakEvent>(events);
    while (due.length > 0 || monotonicMs() < endMs) {
      const [[name, event] = random.pick(Object.entries<SoakEvent>(events))] = due.splice(
        random.below(due.length),
        1,
      );
      await auditor.run(event).catch((error) => {
        const log = services.running
          .flatMap(({ process }) => process.log().split("\n").slice(-LOG_LINES))
          .join("\n");
        throw new Error(`${sharing}, after "${name}": ${error.message}\n${log}`, { cause: error });
      });
      happened[name] = (happened[name] ?? 0) + 1;
      samples.push(await readGauges(services.at(ELDER), services.directory, redis?.primary()));
      progress?.(name, samples.at(-1)!);
    }
  } finally {
    await auditor?.traffic.stop();
    await services.stop();
    await redis?.stop();
  }
  assert.deepEqual([...auditor.traffic.problems, ...services.errors].slice(0, 5), []);
  const calls = Object.fromEntries(auditor.traffic.calls);
  return { happened, calls, ...auditor.totals, samples };
}

function nodeEvents(services: Services, random: SeededRandom): Record<string, SoakEvent> {
  const replace = async (how: "drain" | "stop") => {
    const position = random.below(ELDER);
    await services.end(position, how);
    const ended = { position, atMs: monotonicMs() };
    // Short enough to go unnoticed, or long enough to count as down.
    await pass(random.below(2_000));
    await services.start(position);
    return ended;
  };
  return {
    restart: () => replace("drain").then(() => undefined),
    kill: async () => ({ killed: await replace("stop") }),
    reload: async () => void services.reload(),
  };
}
