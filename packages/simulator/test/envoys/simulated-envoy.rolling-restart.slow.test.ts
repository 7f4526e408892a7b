// Three simulated Envoys on two nodes, while each Envoy in turn is replaced, or loses its stream.

import assert from "node:assert/strict";
import { isRelease } from "tidegate-test-support/size";
import { test } from "vitest";
import { memoryClaimLog } from "../../../envoy-quota/src/claim-log.ts";
import { QuotaNode } from "../../../envoy-quota/src/quota-node.ts";
import { type EnvoyConnection, SimulatedEnvoy } from "../../src/envoys/simulated-envoy.ts";
import { createSeededRandom } from "../../src/world/seeded-random.ts";
import { createLoop, VirtualTime } from "../../src/world/virtual-time.ts";

const RATE = 100;
const LIMIT = { capacity: RATE, perSecond: RATE };
/** When the first Envoy is replaced, or loses its stream. */
const FIRST_SECOND = 20;

interface Run {
  /** Requests for each one that the limit allows. */
  readonly demand: number;
  /** Seconds from one Envoy's event to that of the next. */
  readonly every: number;
  /**
   * Seconds from the stop of an Envoy to the start of its successor; below 0 if that starts first.
   * Without it, each Envoy only loses its stream.
   */
  readonly gap?: number;
}

/** Returns the share of denied requests from the first event on, and the most allowed in 5 s ÷ the limit. */
async function run({ demand, every, gap }: Run, seed: number) {
  const time = new VirtualTime(0);
  const random = createSeededRandom(seed, 1);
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
    const atUs = 1e6 * (FIRST_SECOND + index * every + random.next());
    time.at(atUs, () => {
      if (gap === undefined) return connections.get(envoy)!.close();
      envoy.stop();
      envoys = envoys.filter((other) => other !== envoy);
    });
    if (gap !== undefined) time.at(atUs + 1e6 * gap, start);
  }

  const end = FIRST_SECOND + 2 * every + 15;
  const allowed = new Array<number>(end).fill(0);
  const counts = { all: 0, denied: 0 };
  const drawPoissonGap = () => -Math.log(1 - random.next()) / (demand * RATE);
  for (let second = 0; second < end; second += drawPoissonGap()) {
    await time.runUntil(Math.floor(1e6 * second));
    const envoy = envoys[Math.floor(random.next() * envoys.length)]!;
    const isDenied = envoy.decide("acme") === "denied";
    if (second < FIRST_SECOND) continue;
    counts.all += 1;
    if (isDenied) counts.denied += 1;
    else allowed[Math.floor(second)]! += 1;
  }

  const sums = allowed.map((_, at) => allowed.slice(at, at + 5).reduce((a, b) => a + b));
  return { denied: counts.denied / counts.all, max: Math.max(...sums) / (5 * RATE) };
}

/** Opens a stream from an Envoy to a node. The node's messages take a millisecond. */
function connect(node: QuotaNode, envoy: SimulatedEnvoy, time: VirtualTime): EnvoyConnection {
  const later = (work: () => void) => void time.at(time.nowUs + 1_000, work);
  const stream = node.open({
    send(assignments) {
      for (const [key, assignment] of assignments) later(() => envoy.assign(key, assignment));
    },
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

for (const { every, gap } of [
  { every: 10, gap: 2 },
  { every: 10, gap: -2 },
  { every: 5, gap: 1 },
  { every: 3, gap: 0 },
  { every: 20, gap: 10 },
]) {
  test(`a rolling restart denies at most 5 % at 80 % of the limit (every ${every} s, gap ${gap} s)`, async () => {
    for (const seed of SEEDS) {
      const { denied, max } = await run({ demand: 0.8, every, gap }, seed);
      assert.ok(denied <= 0.05 && max <= 1.1, `seed ${seed}: ${denied} denied, ${max} × the limit`);
    }
  });
}

for (const demand of [1, 1.2, 3]) {
  for (const gap of [2, undefined]) {
    const event = gap === undefined ? "lost streams" : "a rolling restart";
    test(`${event}: at a demand of ${demand}, at most 1.1 times the limit passes in any 5 s`, async () => {
      for (const seed of SEEDS) {
        const { max } = await run({ demand, every: 10, ...(gap && { gap }) }, seed);
        assert.ok(max <= 1.1, `seed ${seed}: ${max} × the limit`);
      }
    });
  }
}
