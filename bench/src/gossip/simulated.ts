// Runs the scenario of gossip in the simulator: the production code on virtual time and a simulated network.

import { tokenBucket } from "tidegate";
import { type FaultOptions, simulate, type Timeline } from "tidegate-simulator";
import type { Benchmark } from "../benchmark.ts";
import { barOf, shown } from "../report/figures.ts";
import type { Measurement } from "../report/section.ts";
import {
  bordersOf,
  CUT_OFF,
  describePhases,
  durationOf,
  KILLED,
  NODES,
  PER_SECOND,
  type Phase,
  type Scenario,
  scenariosOf,
  USERS,
} from "./scenario.ts";

const FAILED = "failed checks";

export const partitionBenchmark: Benchmark = {
  name: "partition",
  page: "gossip.md",
  async *run({ quick }) {
    const scenarios = scenariosOf(quick);
    const measurements: Measurement[] = [];
    for (const scenario of scenarios) measurements.push(await simulateScenario(scenario));
    yield {
      title: "Allowed units in each phase",
      how:
        "The allowed units divided by the ideal, so closer to 1 × is better. The phases are " +
        `${describePhases(scenarios[0]!.phases)}. The last column counts the failures of the simulator's own ` +
        "checks, which test the documented bound of each key and the recovery after the partition.",
      valuesTitle: "whole run",
      measurements,
      bounds: measurements.map(({ contender }) => {
        const title = `${contender}: failed checks of the simulator`;
        return { title, contender, column: FAILED, atMost: 0 };
      }),
    };
  },
  answer([section]) {
    const [full, share] = section!.measurements.map(({ contender }) => contender);
    const cut = (contender: string) => shown(section!, contender, "2 against 3");
    const bars = (contender: string, partition: string) => {
      return Object.entries({ steady: "before", "2 against 3": "during", healed: "after" }).map(
        ([phase, when]) => {
          const label = `partition: ${partition}, ${when} the split`;
          return { ...barOf(section!, contender, phase), label, tone: "ours" as const };
        },
      );
    };
    return [
      {
        question: "What does gossip allow if the network splits?",
        text:
          "With [gossip](gossip.md), nodes need no Redis, and send their counts to each other. We compare the " +
          `requests that ${NODES} nodes allow with those of one exact limiter, so 1 × is best, and more is over ` +
          "the limit.\n\n" +
          `While all nodes are connected, they allow **${shown(section!, full!, "steady")}** as many. While ` +
          `${CUT_OFF.length} of them are cut off, the setting \`partition\` decides:\n\n` +
          `- With \`full\`, each side has the whole limit, and they allow **${cut(full!)}** as many.\n` +
          `- With \`share\`, each side has its share of the limit, and they allow **${cut(share!)}** as many.\n\n` +
          "These figures are from the [simulator](../test/README.md#the-simulator), with gossip every " +
          `${scenariosOf(false)[0]!.intervalMs} ms.`,
        name: "gossip",
        chart: {
          title: "Allowed ÷ ideal with gossip",
          hint: "1 × is exact; logarithmic scale",
          isRatios: true,
          groups: [bars(full!, "full"), bars(share!, "share")],
        },
        section: section!,
      },
    ];
  },
};

/** Returns the row of a scenario: allowed ÷ ideal in the whole run and in each phase, and the failed checks. */
async function simulateScenario(scenario: Scenario): Promise<Measurement> {
  const { intervalMs, partition, phases, seed } = scenario;
  const limits = [tokenBucket({ capacity: USERS.capacity, refill: `${USERS.refillPerSecond}/s` })];
  const { configurations } = await simulate({
    name: "partition",
    seed,
    duration: durationOf(phases),
    nodes: { count: NODES },
    traffic: [{ rate: PER_SECOND, keys: { count: USERS.keys } }],
    configurations: {
      gossip: { coordination: "gossip", limits, partition, gossip: { interval: intervalMs } },
    },
    faults: faultsOf(phases),
  });
  const { allowedOverIdeal, timeline, verdicts } = configurations[0]!;
  const borders = bordersOf(phases);
  return {
    contender: `every ${intervalMs} ms, ${partition}`,
    unit: "of ideal",
    values: [allowedOverIdeal!],
    columns: [
      ...phases.map(({ name }, phase) => {
        const value = ratioBetween(timeline, borders[phase]!, borders[phase + 1]!);
        return { title: name, unit: "of ideal" as const, value };
      }),
      { title: FAILED, unit: "units", value: verdicts.filter(({ held }) => !held).length },
    ],
  };
}

function faultsOf(phases: readonly Phase[]): FaultOptions[] {
  const borders = bordersOf(phases);
  // The simulator counts nodes from 1.
  const nodes = Array.from({ length: NODES }, (_, index) => index + 1);
  const sides = [true, false].map((isCut) => {
    return nodes.filter((node) => CUT_OFF.includes(node - 1) === isCut);
  });
  return phases.flatMap(({ begins, seconds }, phase): FaultOptions[] => {
    const time = { at: borders[phase]!, for: 1_000 * seconds };
    if (begins === "cut") return [{ fault: "partition", ...time, sides }];
    return begins === "kill" ? [{ fault: "crash", ...time, nodes: [KILLED + 1] }] : [];
  });
}

function ratioBetween(timeline: Timeline, fromMs: number, toMs: number): number {
  const sum = (units: readonly number[]) => {
    const part = units.slice(fromMs / timeline.intervalMs, toMs / timeline.intervalMs);
    return part.reduce((total, one) => total + one, 0);
  };
  return sum(timeline.allowedUnits) / sum(timeline.idealUnits);
}
