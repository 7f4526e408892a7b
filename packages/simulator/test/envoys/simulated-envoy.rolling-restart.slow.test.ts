// With Envoy's quota protocol, each Envoy keeps a stream to a node, which assigns it a part of the limit. When an Envoy
// goes away, its part must reach the others soon, but must not be handed out twice. Here three simulated Envoys on two
// real quota nodes share a limit of 100 a second, in virtual time. One after the other is replaced, or loses its
// stream.

import assert from "node:assert/strict";
import { isRelease } from "tidegate-test-support/size";
import { test } from "vitest";
import { memoryClaimLog } from "../../../envoy-quota/src/claim-log.ts";
import { QuotaNode } from "../../../envoy-quota/src/quota-node.ts";
import { type EnvoyConnection, SimulatedEnvoy } from "../../src/envoys/simulated-envoy.ts";
import { createSeededRandom } from "../../src/world/seeded-random.ts";
import { createLoop, VirtualTime } from "../../src/world/virtual-time.ts";

const LIMIT_PER_S = 100;
const LIMIT = { capacity: LIMIT_PER_S, perSecond: LIMIT_PER_S };
/** When the first Envoy is replaced, or loses its stream. */
const FIRST_EVENT_S = 20;

interface Rollout {
  /** Requests for each one that the limit allows. */
  readonly demand: number;
  /** Seconds from one Envoy's event to that of the next. */
  readonly everyS: number;
  /**
   * Seconds from the stop of an Envoy to the start of its successor; below 0 if that starts first.
   * Without it, each Envoy only loses its stream.
   */
  readonly gapS?: number;
}

type Random = ReturnType<typeof createSeededRandom>;

/** Returns the share of denied requests from the first event on, and the busiest 5 s as a multiple of the limit. */
async function simulateRollout(rollout: Rollout, seed: number) {
  const time = new VirtualTime(0);
  const random = createSeededRandom(seed, 1);

  const runningEnvoys = startEnvoys(rollout, time, random);
  const { allowedBySecond, deniedShare } = await sendTraffic(rollout, time, random, runningEnvoys);

  const sums = allowedBySecond.map((_, at) =>
    allowedBySecond.slice(at, at + 5).reduce((a, b) => a + b),
  );
  return { denied: deniedShare, max: Math.max(...sums) / (5 * LIMIT_PER_S) };
}

/** Starts the nodes and three Envoys, and schedules the event of each. Returns a getter of the running Envoys. */
function startEnvoys({ everyS, gapS }: Rollout, time: VirtualTime, random: Random) {
  const timer = { ...createLoop(time, (work) => work()), now: () => time.nowUs / 1_000 };
  const log = memoryClaimLog(timer.now);
  const nodes = ["a", "b"].map((name) => new QuotaNode({ name, log, timer }));

  const connections = new Map<SimulatedEnvoy, EnvoyConnection>();
  let envoys: SimulatedEnvoy[] = [];
  const start = () => {
    const node = nodes[connections.size % 2]!;
    const envoy: SimulatedEnvoy = new SimulatedEnvoy(time, () => {
      connections.set(envoy, connect(node, envoy, time));
      return connections.get(envoy);
    });
    envoys.push(envoy);
    return envoy;
  };

  for (const [index, envoy] of [start(), start(), start()].entries()) {
    const atUs = 1e6 * (FIRST_EVENT_S + index * everyS + random.next());
    time.at(atUs, () => {
      if (gapS === undefined) return connections.get(envoy)!.close();
      envoy.stop();
      envoys = envoys.filter((other) => other !== envoy);
    });
    if (gapS !== undefined) time.at(atUs + 1e6 * gapS, start);
  }

  return () => envoys;
}

/** Sends Poisson traffic to random Envoys until about 15 s after the last event. Counts it from the first event on. */
async function sendTraffic(
  { demand, everyS }: Rollout,
  time: VirtualTime,
  random: Random,
  runningEnvoys: () => readonly SimulatedEnvoy[],
) {
  const end = FIRST_EVENT_S + 2 * everyS + 15;
  const allowedBySecond = new Array<number>(end).fill(0);
  const counts = { all: 0, denied: 0 };
  const drawPoissonGap = () => -Math.log(1 - random.next()) / (demand * LIMIT_PER_S);
  for (let second = 0; second < end; second += drawPoissonGap()) {
    await time.runUntil(Math.floor(1e6 * second));
    const envoys = runningEnvoys();
    const envoy = envoys[Math.floor(random.next() * envoys.length)]!;
    const isDenied = envoy.decide("acme") === "denied";
    if (second < FIRST_EVENT_S) continue;
    counts.all += 1;
    if (isDenied) counts.denied += 1;
    else allowedBySecond[Math.floor(second)]! += 1;
  }

  return { allowedBySecond, deniedShare: counts.denied / counts.all };
}

/** Opens a stream from an Envoy to a node. The node's messages take a millisecond. */
function connect(node: QuotaNode, envoy: SimulatedEnvoy, time: VirtualTime): EnvoyConnection {
  const later = (work: () => void) => void time.at(time.nowUs + 1_000, work);
  const stream = node.open({
    send(assignments) {
      for (const [key, assignment] of assignments) later(() => envoy.assign(key, assignment));
    },
    // A confirmation takes a round trip.
    confirm: (received) => later(() => later(received)),
  });
  const key = { id: "acme", limit: () => LIMIT };
  const connection = {
    isOpen: true,
    report(usages: Parameters<EnvoyConnection["report"]>[0]) {
      if (connection.isOpen) stream.report(usages.map((usage) => ({ ...usage, key })));
    },
    close() {
      connection.isOpen = false;
      stream.close();
    },
  };
  return connection;
}

const SEEDS = isRelease ? [1, 2, 3, 4, 5] : [1];

for (const { everyS, gapS } of [
  { everyS: 10, gapS: 2 },
  { everyS: 10, gapS: -2 },
  { everyS: 5, gapS: 1 },
  { everyS: 3, gapS: 0 },
  { everyS: 20, gapS: 10 },
]) {
  test(`a rolling restart denies at most 5 % at 80 % of the limit (every ${everyS} s, gap ${gapS} s)`, async () => {
    for (const seed of SEEDS) {
      const { denied, max } = await simulateRollout({ demand: 0.8, everyS, gapS }, seed);
      assert.ok(denied <= 0.05 && max <= 1.1, `seed ${seed}: ${denied} denied, ${max} × the limit`);
    }
  });
}

for (const demand of [1, 1.2, 3]) {
  for (const gapS of [2, undefined]) {
    const event = gapS === undefined ? "lost streams" : "a rolling restart";
    test(`${event}: at a demand of ${demand}, at most 1.1 times the limit passes in any 5 s`, async () => {
      for (const seed of SEEDS) {
        const { max } = await simulateRollout({ demand, everyS: 10, ...(gapS && { gapS }) }, seed);
        assert.ok(max <= 1.1, `seed ${seed}: ${max} × the limit`);
      }
    });
  }
}
