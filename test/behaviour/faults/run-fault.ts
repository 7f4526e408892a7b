// Runs one fault under the load of all nodes, and collects their reports. The nodes are led through the phases before,
// failing, down, healing and after, so that each decision can be judged by the state of the store at its time. The
// "scene" of a fault is its running servers, with the means to break and repair them.

import { eventually } from "tidegate-test-support/eventually";
import type { OnStoreFailure } from "../../../packages/tidegate/src/policy/policy-options.ts";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import type { Fault, Heard, Scene } from "./fault.ts";
import type { Nodes } from "./nodes.ts";
import { type FaultCoordination, monotonicMs, type NodeReport, POOL_KEYS } from "./orders.ts";

/** Options of a run. */
export interface RunOptions {
  readonly coordination: FaultCoordination;
  readonly modes: readonly OnStoreFailure[];
  readonly timeoutMs: number;
  /** Minimum duration of the load before the fault: long enough for the nodes to discover each other. */
  readonly beforeMs: number;
  readonly outageMs: number;
  /** Minimum duration of the load after the fault. */
  readonly afterMs: number;
  /** Called 40 times while the store is down. */
  readonly sample?: () => Promise<void>;
}

/** Results of a run. */
export interface Run {
  readonly fault: Fault;
  readonly options: RunOptions;
  readonly reports: readonly NodeReport[];
  /** Whether a key was on a failing part of the store. */
  readonly isDown: NonNullable<Scene["isDown"]>;
  /** When the store went down, on the monotonic clock, and for how long. */
  readonly downAtMs: number;
  readonly downMs: number;
  /** When the store came back, on the monotonic clock. */
  readonly endedAtMs: number;
  /** Traffic to the store during the second quarter of the outage. */
  readonly heard: Heard | undefined;
  /** Unhandled errors. */
  readonly unhandled: readonly string[];
}

/** Keys that need the store after a fault, since no cached denial can exist for them: the pool, and SUM_KEY. */
export const RECOVERING_KEYS = POOL_KEYS + 1;
/** Samples in each quarter of an outage. */
const SAMPLES_PER_QUARTER = 10;

/** Runs a fault. Throws only if the suite itself fails; errors of the nodes are part of the result. */
export async function runFault(fault: Fault, nodes: Nodes, options: RunOptions): Promise<Run> {
  const { coordination, modes, timeoutMs } = options;
  const unhandledBefore = nodes.unhandled.length;
  const scene = await fault.open();
  try {
    if (fault.fromTheStart === true) await scene.begin(nodes);
    const { connection } = scene;
    await nodes.open({ connection, coordination, modes, timeoutMs, nodes: nodes.all.length });
    if (fault.fromTheStart !== true) await warmUpAndFail(nodes, scene, options);

    await nodes.phase("down");
    const downAtMs = monotonicMs();
    const heard = await runOutage(fault.lastsMs ?? options.outageMs, nodes, scene, options);
    const downMs = monotonicMs() - downAtMs;

    await nodes.phase("healing");
    await scene.end(nodes);
    const endedAtMs = monotonicMs();

    await nodes.phase("after");
    await pass(options.afterMs);
    await waitForRecovery(nodes, modes.length * RECOVERING_KEYS);

    await nodes.tell({ do: "stop" });
    const reports = await nodes.report();
    const unhandled = nodes.unhandled.slice(unhandledBefore);
    const { isDown = () => true } = scene;
    const times = { downAtMs, downMs, endedAtMs };
    return { fault, options, reports, ...times, isDown, heard, unhandled };
  } finally {
    await scene.stop();
  }
}

/** Runs the load against a healthy store, and then causes the fault. */
async function warmUpAndFail(nodes: Nodes, scene: Scene, { beforeMs }: RunOptions): Promise<void> {
  await nodes.phase("before");
  await pass(beforeMs);
  await waitUntilReady(nodes);

  await nodes.phase("failing");
  await scene.begin(nodes);
}

/**
 * Lets the fault last. In the middle a new limiter starts, whose checks must settle and which must be able to close.
 * Returns the traffic of the second quarter: by then all nodes have noticed the outage, and the new limiter does not
 * exist yet.
 */
async function runOutage(
  ms: number,
  nodes: Nodes,
  scene: Scene,
  { sample }: RunOptions,
): Promise<Heard | undefined> {
  const passQuarter = async () => {
    for (let index = 0; index < SAMPLES_PER_QUARTER; index += 1) {
      await pass(ms / 4 / SAMPLES_PER_QUARTER);
      await sample?.();
    }
  };

  await passQuarter();
  const before = scene.heard?.();
  await passQuarter();
  const after = scene.heard?.();
  await nodes.all[0]!.tell({ do: "newcomer" });
  await passQuarter();
  await passQuarter();

  if (before === undefined || after === undefined) return undefined;
  return {
    connections: after.connections - before.connections,
    probes: after.probes - before.probes,
    checks: after.checks - before.checks,
  };
}

/** Waits until each node is denied HOT_KEY, and gives credit under `hybrid`. */
function waitUntilReady(nodes: Nodes): Promise<void> {
  return eventually(async () => {
    const modes = (await nodes.tell({ do: "unready" })).flat();
    if (modes.length > 0) {
      throw new Error(`the hot key is not used up, or credit is missing, under ${modes}`);
    }
  });
}

/** Waits until each node has a decision of the store for each key. If one never gets it, the table shows that. */
async function waitForRecovery(nodes: Nodes, keys: number): Promise<void> {
  const assertRecovered = async () => {
    const counts = (await nodes.tell({ do: "recovered" })) as number[];
    if (counts.some((count) => count < keys)) throw new Error(`${counts} of ${keys}`);
  };
  await eventually(assertRecovered).catch(() => undefined);
}

/** Waits while the nodes work. */
export function pass(ms: number): Promise<void> {
  return new Promise((resolve) => {
    systemTimer.after(ms, resolve);
  });
}
