// Runs a scenario. Each configuration gets real limiters over a simulated store and network, in virtual time. An ideal
// limiter that sees every request runs beside them, for comparison.

import { formatNumber, invalid } from "tidegate/internal/options";
import { EnvoyRun } from "./envoys/envoy-run.ts";
import { parseInstant } from "./logs/parse-instant.ts";
import type { RunSetup } from "./measure/run-setup.ts";
import { NodeRun } from "./node-run.ts";
import type { ConfigurationReport, FaultReport, Report } from "./reports/report.ts";
import type { CheckedFault } from "./scenario/faults.ts";
import { type CheckedScenario, type Scenario, validateScenario } from "./scenario/scenario.ts";
import type { CheckedTraffic } from "./scenario/streams.ts";
import { withChurn } from "./world/churn.ts";

/** Start of traffic without a date: 2026-01-01 in UTC, so that windows begin as they do in reality. */
const DEFAULT_START_US = 1_767_225_600_000_000;

/** Options of `simulate`. */
export interface SimulateOptions {
  /** Called many times a second with the name of the running configuration, and its progress from 0 to 1. */
  readonly onProgress?: ((configuration: string, share: number) => void) | undefined;
}

/**
 * Simulates a scenario. The same scenario and seed always give the same report.
 * @throws TidegateError INVALID_OPTION for the first invalid option. `validateScenario` returns all of them.
 * @example
 * const limits = [tokenBucket({ capacity: 20, refill: "20/s" })];
 * const report = await simulate({
 *   name: "credit",
 *   duration: "10s",
 *   nodes: { count: 5 },
 *   traffic: [{ rate: 2_000, keys: { count: 50 } }],
 *   configurations: { central: { limits }, hybrid: { limits, coordination: "hybrid" } },
 * });
 * @experimental
 */
export async function simulate(scenario: Scenario, options: SimulateOptions = {}): Promise<Report> {
  return runScenario(requireScenario(scenario), options, (setup) =>
    runNodes(setup, { hasChecks: true }),
  );
}

/**
 * Validates a scenario, fills in its defaults, and draws the faults of its `churn`.
 * @throws TidegateError INVALID_OPTION for the first invalid option.
 */
export function requireScenario(scenario: Scenario): CheckedScenario {
  const result = validateScenario(scenario);
  if ("checked" in result) return withChurn(result.checked);

  // invalid() builds the field and the message anew.
  const { field, message, ...problem } = result.problems[0]!;
  throw invalid(problem);
}

/** Runs the configurations one after the other, and collects their reports. */
export async function runScenario(
  scenario: CheckedScenario,
  { onProgress }: SimulateOptions,
  runConfiguration: (setup: RunSetup) => Promise<ConfigurationReport>,
): Promise<Report> {
  const { start, durationUs } = scenario;
  const startUs = start ? Math.round(1_000 * parseInstant(start)!) : DEFAULT_START_US;

  const configurations: ConfigurationReport[] = [];
  for (const configuration of scenario.configurations) {
    const progress = (share: number) => onProgress?.(configuration.name, share);
    configurations.push(await runConfiguration({ scenario, configuration, startUs, progress }));
  }

  return {
    scenario: scenario.name,
    seed: scenario.seed,
    durationMs: durationUs / 1_000,
    isReplay: scenario.isReplay,
    ...(start ? { start } : {}),
    notes: scenario.traffic.flatMap(noteDroppedRequests),
    nodes: scenario.nodes,
    faults: scenario.faults.map((fault) => reportFault(fault, durationUs)),
    configurations,
  };
}

/** Runs one configuration on nodes with limiters, or on Envoys and their quota service. */
export function runNodes(
  setup: RunSetup,
  options: { readonly hasChecks: boolean },
): Promise<ConfigurationReport> {
  const { envoys } = setup.configuration;
  return envoys ? new EnvoyRun(setup, envoys).run() : new NodeRun(setup, options).run();
}

function noteDroppedRequests({ name, replay }: CheckedTraffic): string[] {
  if (!replay?.dropped) return [];

  const replayed = formatNumber(replay.timesUs.length);
  const total = formatNumber(replay.timesUs.length + replay.dropped);
  return [
    `Only ${replayed} of ${total} requests of "${name}" were replayed. To replay all, leave out duration and until.`,
  ];
}

function reportFault(checked: CheckedFault, durationUs: number): FaultReport {
  const { fault, atUs, untilUs, nodes, ...details } = checked;
  return {
    fault,
    fromMs: atUs / 1_000,
    untilMs: Math.min(untilUs, durationUs) / 1_000,
    nodes: nodes.map((node) => node + 1),
    ...details,
  };
}
