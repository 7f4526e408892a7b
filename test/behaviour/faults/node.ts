// One node of the fault suite: a process with its own limiter and connection, under load. Its parent sends it the
// orders of orders.ts over IPC, and execute() answers them. The process serves many faults, each with a new limiter,
// and ends with its parent.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { createLimiter, type Limiter, type PolicyOptions, tokenBucket } from "tidegate";
import type { InternalTelemetry } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { Load } from "./load.ts";
import { takeOverMachine } from "./machine.ts";
import { openStore } from "./open-store.ts";
import {
  type Answer,
  type Ask,
  type CircuitEvent,
  monotonicMs,
  type NodeReport,
  type Order,
  POOL_LIMIT,
  policyName,
  type Setup,
  SUM_KEY,
  SUM_LIMIT,
  sumPolicyName,
} from "./orders.ts";

process.on("unhandledRejection", (error) => {
  process.send!({
    unhandled: error instanceof Error ? (error.stack ?? String(error)) : String(error),
  });
});
process.on("disconnect", () => process.exit());

/** The limiter of the current fault, its load, and what was observed. */
interface Trial {
  readonly setup: Setup;
  readonly limiter: Limiter;
  readonly load: Load;
  readonly circuits: CircuitEvent[];
  /** Store calls that ended while the store was down, by operation. */
  readonly calls: Record<string, number>;
  /** Sources of the decisions of limiters that were created during the fault. */
  readonly newcomers: string[];
  /** Calls of close() that did not settle. */
  unsettled: number;
  readonly disconnect: () => void;
}

let trial: Trial | undefined;
const machine = takeOverMachine();

function policiesOf({ coordination, modes, timeoutMs }: Setup): Record<string, PolicyOptions> {
  return Object.fromEntries(
    modes.flatMap((mode) => {
      const shared = { coordination, timeout: timeoutMs, onStoreFailure: mode };
      // The refill is too slow to return a unit during a run.
      const pool = { ...shared, limits: [tokenBucket({ capacity: POOL_LIMIT, refill: "1/d" })] };
      const sum = { ...shared, limits: [tokenBucket({ capacity: SUM_LIMIT, refill: "1/h" })] };
      return [
        [policyName(mode), pool],
        [sumPolicyName(mode), sum],
      ];
    }),
  );
}

function openLimiter(setup: Setup, telemetry: InternalTelemetry) {
  const { store, disconnect } = openStore(setup.connection);
  const limiter = createLimiter({
    store,
    policies: policiesOf(setup),
    expectedNodes: setup.nodes,
    // The faults and the small limit cause warnings on purpose.
    telemetry: { ...telemetry, onWarning() {} },
  });
  return { limiter, disconnect };
}

function beginTrial(setup: Setup): void {
  // The last fault may have left the clock or the DNS changed.
  machine.clockOffsetMs = 0;
  machine.namesResolve = true;

  const circuits: CircuitEvent[] = [];
  const calls: Record<string, number> = {};
  const telemetry: InternalTelemetry = {
    onCircuitChange({ node, timeoutMs, state }) {
      circuits.push({ atMs: monotonicMs(), circuit: `${node} ${timeoutMs}`, state });
    },
    storeCalled(operation) {
      if (trial?.load.phase === "down") calls[operation] = (calls[operation] ?? 0) + 1;
    },
    answeredLate({ policy }) {
      // Only the key that never runs out is compared with the charges in Redis.
      const mode = setup.modes.find((candidate) => sumPolicyName(candidate) === policy);
      if (mode !== undefined) trial!.load.modes[mode]!.late += 1;
    },
  };

  const { limiter, disconnect } = openLimiter(setup, telemetry);
  const load = new Load(limiter, setup.modes, String(process.pid));
  trial = { setup, limiter, load, disconnect, circuits, calls, newcomers: [], unsettled: 0 };
}

/** Creates another limiter during the fault, records the sources of its first decisions, and closes it. */
async function tryNewcomer({ setup, newcomers }: Trial): Promise<void> {
  const { limiter, disconnect } = openLimiter(setup, {});
  const answers = await Promise.allSettled(
    setup.modes.map((mode) => limiter.check({ policy: policyName(mode), key: "newcomer" })),
  );
  for (const answer of answers) {
    newcomers.push(
      answer.status === "fulfilled" ? answer.value.source : `rejected: ${answer.reason}`,
    );
  }
  await closeInTime(limiter);
  disconnect();
}

/** close() settles within about a second. This limit only detects one that never does. */
const CLOSE_MS_MAX = 10_000;

async function closeInTime(limiter: Limiter): Promise<void> {
  let cancel = () => {};
  const tooLate = new Promise<"late">((resolve) => {
    cancel = systemTimer.after(CLOSE_MS_MAX, () => resolve("late"));
  });
  const closed = await Promise.race([limiter.close(), tooLate]);
  cancel();
  if (closed === "late") trial!.unsettled += 1;
}

async function closeAndReport(finished: Trial): Promise<NodeReport> {
  const { setup, load, limiter, circuits, calls, newcomers } = finished;

  // Close before reading. A check that Redis has dropped as too late is sent again, and a read could overtake it.
  await closeInTime(limiter);
  finished.disconnect();
  trial = undefined;
  await readSums(setup, load);

  const { modes, stallMs } = load;
  return { modes, circuits, calls, newcomers, stallMs, unsettled: finished.unsettled };
}

/** Adds the count of SUM_KEY in Redis to the report of each failure policy. */
async function readSums(setup: Setup, { modes }: Load): Promise<void> {
  const { limiter, disconnect } = openLimiter(setup, {});
  for (const mode of setup.modes) {
    modes[mode]!.sumRemaining = await eventually(async () => {
      const decision = await limiter.peek({ policy: sumPolicyName(mode), key: SUM_KEY });
      if (decision.source !== "store") throw new Error(`peek: ${decision.source}`);
      return decision.remaining;
    });
  }

  await limiter.close();
  disconnect();
}

/** The fault may begin once HOT_KEY is used up under each failure policy, and `hybrid` has given credit. */
function listUnreadyModes({ setup, load }: Trial): string[] {
  const lacksCredit = (mode: string) =>
    setup.coordination === "hybrid" && !load.modes[mode]!.tally["before credit"];
  return setup.modes.filter((mode) => !load.spent.has(mode) || lacksCredit(mode));
}

function countRecoveredKeys({ load }: Trial): number {
  const all = Object.values(load.modes);
  return all.reduce((sum, { recoveredAtMs }) => sum + Object.keys(recoveredAtMs).length, 0);
}

// The process runs without --expose-gc. Set afterwards, the flag gives gc() only to new contexts.
setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

async function execute(order: Order): Promise<unknown> {
  switch (order.do) {
    case "open":
      return beginTrial(order.setup);
    case "phase":
      trial!.load.phase = order.phase;
      if (!trial!.load.isRunning) trial!.load.start();
      return;
    case "newcomer":
      return tryNewcomer(trial!);
    case "block":
      return trial!.load.block(order.ms);
    case "step":
      machine.clockOffsetMs += order.ms;
      return;
    case "resolve":
      machine.namesResolve = order.works;
      return;
    case "unready":
      return listUnreadyModes(trial!);
    case "recovered":
      return countRecoveredKeys(trial!);
    case "stop":
      return trial!.load.stop();
    case "report":
      return closeAndReport(trial!);
    case "heap":
      collectGarbage();
      return process.memoryUsage().heapUsed;
  }
}

process.on("message", ({ id, order }: Ask) => {
  execute(order).then(
    (value) => reply({ id, value }),
    (error: unknown) => reply({ id, error: String(error) }),
  );
});

function reply(answer: Answer): void {
  process.send!(answer);
}
