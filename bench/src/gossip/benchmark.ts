// Measures gossip between five service processes: during a partition and a crash, and its costs.

import type { Benchmark } from "../benchmark.ts";
import { count } from "../report/figures.ts";
import type { Measurement, Section } from "../report/section.ts";
import { costsSection } from "./costs.ts";
import { judgeRun, type PhaseResult } from "./judge.ts";
import { createNamespaces, type Places } from "./places.ts";
import { runProcesses } from "./processes.ts";
import { describePhases, NODES, type Phase, type Scenario, scenariosOf } from "./scenario.ts";

const BOUND = "most of a key ÷ bound";
const BASELINE: readonly Phase[] = [
  { name: "start", seconds: 3, begins: undefined },
  { name: "steady", seconds: 10, begins: undefined },
];

export const gossipBenchmark: Benchmark = {
  name: "gossip",
  page: "gossip.md",
  async *run({ quick }) {
    const scenarios = scenariosOf(quick);
    const places = createNamespaces(NODES);
    if (places === undefined) {
      throw new Error(
        'network namespaces need Linux, root and `ip`; "partition" uses the simulator',
      );
    }
    try {
      const without = await runProcesses({ ...scenarios[0]!, phases: BASELINE }, places, "local");
      for (const scenario of scenarios) {
        yield await scenarioSection(scenario, places, without.traffic[1]!.cpu);
      }
    } finally {
      places.remove();
    }
    yield await costsSection(quick);
  },
};

/** @param cpuWithout processor time of a service without gossip under the same load, in per cent of a core. */
async function scenarioSection(
  scenario: Scenario,
  places: Places,
  cpuWithout: number,
): Promise<Section> {
  const run = await runProcesses(scenario, places);
  const results = judgeRun(scenario, run);
  return {
    title: `Gossip every ${scenario.intervalMs} ms, partition: ${scenario.partition}`,
    how:
      `In turn: ${describePhases(scenario.phases)}. ${count(results[1]!.requestsPerSecond)} requests/s were sent in ` +
      "the steady phase.",
    valuesTitle: "allowed ÷ ideal",
    measurements: results.map((result) => rowOf(result, cpuWithout)),
    bounds: [{ title: BOUND, contender: "2 against 3", column: BOUND, atMost: 1 }],
    remarks: [`The latest request was asked ${count(run.latestMs)} ms after it was due.`],
  };
}

function rowOf(result: PhaseResult, cpuWithout: number): Measurement {
  return {
    contender: result.name,
    unit: "of ideal",
    values: [result.ratio],
    columns: [
      { title: "worst second", unit: "of ideal", value: result.worstSecond },
      { title: "most units of a key over the ideal", unit: "units", value: result.maxOver },
      { title: BOUND, unit: "per request", value: result.ofBound },
      { title: "sent per node and second", unit: "bytes", value: result.bytesPerSecond },
      { title: "messages", unit: "per second", value: result.messagesPerSecond },
      { title: "CPU for gossip", unit: "%", value: result.cpu - cpuWithout },
      { title: "within 2 % after", unit: "ms", value: result.backMs },
      { title: "all see all after", unit: "ms", value: result.allSeenMs },
    ],
  };
}
