// The soak: three services or applications under traffic, while random events hit them.

import assert from "node:assert/strict";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import { monotonicMs } from "../faults/orders.ts";
import { pass } from "../faults/run-fault.ts";
import { Auditor, type SoakEvent } from "./audit.ts";
import { dashboardEvents } from "./dashboard-events.ts";
import { type Gauges, readFolders, readProcess } from "./growth.ts";
import { Nodes } from "./nodes.ts";
import { startFailingPostgres } from "./postgres-events.ts";
import { APPLICATION, SERVICE, TOKEN } from "./programs.ts";
import { startFailingRedis } from "./redis-events.ts";

/** This node runs from the start to the end, because a restart would hide a leak. */
const ELDER = 2;

/** Of each node, after a failure. Enough for the stack of a crash. */
const LOG_LINES = 25;

export const SETUPS = {
  redis: { program: SERVICE, startStore: startFailingRedis },
  gossip: { program: SERVICE, startStore: undefined },
  postgres: { program: APPLICATION, startStore: startFailingPostgres },
  dashboard: { program: APPLICATION, startStore: startFailingRedis },
};

/** The gauges after one event, by the process that they belong to. */
export type Sample = Record<string, Gauges>;

export interface SoakOptions {
  readonly setup: keyof typeof SETUPS;
  /** The run goes on until each kind of event has happened. */
  readonly durationMs: number;
  /** Chooses the events. The timing of real processes differs from run to run. */
  readonly seed: number;
  /** Called after each event. */
  readonly progress?: (event: string, sample: Sample) => void;
}

/** @throws AssertionError if a count is out of its bounds, or a call fails without a cause. */
export async function soak({ setup, durationMs, seed, progress }: SoakOptions) {
  const random = createSeededRandom(seed);
  const { program, startStore } = SETUPS[setup];
  const store = await startStore?.(random);
  const nodes = new Nodes(store?.url, program);
  const happened: Record<string, number> = {};
  const samples: Sample[] = [];
  let auditor: Auditor | undefined;

  try {
    const dashboard = setup === "dashboard" && (await nodes.startDashboard());
    await nodes.startAll();
    auditor = new Auditor(nodes, createSeededRandom(seed + 1));
    const events = {
      ...nodeEvents(nodes, random),
      // Without a dashboard, applications have no admin API.
      ...((program === SERVICE || dashboard) && { override: auditor.override }),
      ...(dashboard && dashboardEvents(dashboard, nodes, random)),
      ...store?.events,
    };

    const endMs = monotonicMs() + durationMs;
    const all = Object.entries<SoakEvent>(events);
    const due = [...all];
    while (due.length > 0 || monotonicMs() < endMs) {
      // First each kind of event once, in a random order, and then any.
      const [nextDue] = due.splice(random.below(due.length), 1);
      const [name, event] = nextDue ?? random.pick(all);
      await auditor.run(event).catch((error) => {
        const message = `${setup}, after "${name}": ${error.message}\n${readLastLogs(nodes)}`;
        throw new Error(message, { cause: error });
      });

      happened[name] = (happened[name] ?? 0) + 1;
      samples.push({
        ...(program === SERVICE
          ? { service: await readService(nodes) }
          : { application: await readProcess(nodes.at(ELDER).process) }),
        ...(dashboard && { dashboard: await readProcess(dashboard) }),
        ...(store && { store: await store.readGauges() }),
      });
      progress?.(name, samples.at(-1)!);
    }
  } finally {
    await auditor?.traffic.stop();
    await nodes.stop();
    await store?.stop();
  }

  assert.deepEqual([...auditor.traffic.problems, ...nodes.errors].slice(0, 5), []);
  const calls = Object.fromEntries(auditor.traffic.calls);
  return { happened, calls, ...auditor.totals, samples };
}

function readLastLogs({ running }: Nodes): string {
  return running.flatMap(({ process }) => process.log().split("\n").slice(-LOG_LINES)).join("\n");
}

/** It also scrapes the metrics, because that could leak too. */
async function readService(nodes: Nodes): Promise<Gauges> {
  const { process } = nodes.at(ELDER);
  const headers = { authorization: `Bearer ${TOKEN}` };
  const page = await fetch(`http://127.0.0.1:${process.adminPort}/metrics`, { headers });
  assert.match(await page.text(), /^nodejs_active_resources/m);
  return { ...(await readProcess(process)), ...readFolders(nodes.directory) };
}

function nodeEvents(nodes: Nodes, random: SeededRandom): Record<string, SoakEvent> {
  const replace = async (how: "drain" | "stop") => {
    const position = random.below(ELDER);
    await nodes.end(position, how);
    const ended = { position, atMs: monotonicMs() };
    // Short enough to go unnoticed, or long enough to count as down.
    await pass(random.below(2_000));
    await nodes.start(position);
    return ended;
  };
  return {
    restart: () => replace("drain").then(() => undefined),
    kill: async () => ({ killed: await replace("stop") }),
    async reload() {
      nodes.reload();
      return undefined;
    },
  };
}
