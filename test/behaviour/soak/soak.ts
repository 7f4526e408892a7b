// The soak: three nodes run under steady traffic, while random events hit them, such as a restart or a failover.
//
// After each event, the auditor compares the callers' own counts with those of the nodes. The soak then samples gauges
// such as memory and connections, in which its caller can look for leaks.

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

/** The position of the node that is measured. Only those before it are restarted, as a restart would hide a leak. */
const MEASURED_NODE = 2;

/** A failure shows this many lines of each node's log, which is enough for the stack of a crash. */
const LOG_LINES = 25;

/** What the nodes run, and the store that they share. Without a store, they gossip. */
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

    const readSample = async (): Promise<Sample> => ({
      ...(program === SERVICE
        ? { service: await readService(nodes) }
        : { application: await readProcess(nodes.at(MEASURED_NODE).process) }),
      ...(dashboard && { dashboard: await readProcess(dashboard) }),
      ...(store && { store: await store.readGauges() }),
    });

    for (const [name, event] of drawEvents(Object.entries<SoakEvent>(events), durationMs, random)) {
      await auditor.run(event).catch((error) => {
        const message = `${setup}, after "${name}": ${error.message}\n${readLastLogs(nodes)}`;
        throw new Error(message, { cause: error });
      });

      happened[name] = (happened[name] ?? 0) + 1;
      const sample = await readSample();
      samples.push(sample);
      progress?.(name, sample);
    }
  } finally {
    await auditor?.traffic.stop();
    await nodes.stop();
    await store?.stop();
  }

  const firstProblems = [...auditor.traffic.problems, ...nodes.errors].slice(0, 5);
  assert.deepEqual(firstProblems, []);

  const calls = Object.fromEntries(auditor.traffic.calls);
  return { happened, calls, ...auditor.totals, samples };
}

/** Yields each kind of event once, in a random order, and then any of them until the time is up. */
function* drawEvents(kinds: [string, SoakEvent][], durationMs: number, random: SeededRandom) {
  const endMs = monotonicMs() + durationMs;
  const due = [...kinds];
  while (due.length > 0 || monotonicMs() < endMs) {
    const [nextDue] = due.splice(random.below(due.length), 1);
    yield nextDue ?? random.pick(kinds);
  }
}

function readLastLogs({ running }: Nodes): string {
  return running.flatMap(({ process }) => process.log().split("\n").slice(-LOG_LINES)).join("\n");
}

/** Reads the gauges of the measured service. It scrapes the metrics first, because scraping could leak too. */
async function readService(nodes: Nodes): Promise<Gauges> {
  const { process } = nodes.at(MEASURED_NODE);
  const headers = { authorization: `Bearer ${TOKEN}` };
  const page = await fetch(`http://127.0.0.1:${process.adminPort}/metrics`, { headers });
  assert.match(await page.text(), /^nodejs_active_resources/m);
  return { ...(await readProcess(process)), ...readFolders(nodes.directory) };
}

function nodeEvents(nodes: Nodes, random: SeededRandom): Record<string, SoakEvent> {
  /** Ends a node, gracefully or not, and starts another at its position. */
  const replace = async (how: "drain" | "stop") => {
    const position = random.below(MEASURED_NODE);
    await nodes.end(position, how);
    const ended = { position, atMs: monotonicMs() };
    // The gap may be too short for the other nodes to notice, or so long that they count it as down.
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
