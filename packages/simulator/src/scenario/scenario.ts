// The declaration of a scenario. Its type, its checks and its defaults follow from it.
//
// Validation goes on after a problem, so that the user sees all of them at once. For that, `orElse` puts a stand-in in
// the place of an invalid value, and `isWrong` tells later checks not to trust it. Such a scenario is never run.
//
// `scenarioEntries` checks each value alone, and gives a `Scenario`. `completeScenario` compares the values and fills
// in the defaults, which gives a `CheckedScenario`. `validateScenario` does both.

import {
  describeProblem,
  type FieldProblem,
  formatPath,
  parseBoundedDuration,
} from "tidegate/internal/options";
import {
  asWritten,
  convert,
  list,
  named,
  optional,
  parse,
  type Schema,
  type SectionOf,
  section,
  whole,
  withUnit,
} from "tidegate-schema";
import { backend as backendSchema, completeBackend } from "./backend.ts";
import {
  type CheckedConfiguration,
  completeConfiguration,
  configuration,
} from "./configurations.ts";
import { type FaultOptions, fault } from "./fault-options.ts";
import { type CheckedFault, completeFaults } from "./faults.ts";
import { completeNetwork, DEFAULT_NETWORK, network } from "./network.ts";
import { assignRegions, nodes } from "./nodes.ts";
import { createNameSchema, DAY_MS, orElse, type ProblemSink, toUs } from "./shared-schemas.ts";
import { STREAM_EXAMPLE, streamEntries, type TrafficOptions } from "./stream-options.ts";
import { type CheckedTraffic, completeStream } from "./streams.ts";

const MAX_CONFIGURATIONS = 8;
const MAX_FAULTS = 1_000;
const DURATION = { range: "of at most 1d", minMs: 1, maxMs: DAY_MS };
const CHURN = { range: "from 1m to 1d", minMs: 60_000, maxMs: DAY_MS };

const SCENARIO_EXAMPLE =
  "{ name: …, duration: 30s, nodes: { count: 5 }, traffic: […], configurations: {…} }";

const durationIn = (range: typeof DURATION) =>
  withUnit(asWritten<string | number>((field, value) => parseBoundedDuration(field, value, range)));

function trafficOf(stream: Schema<TrafficOptions>): Schema<readonly TrafficOptions[]> {
  const expected = "a list of 1 to 16 streams of requests";
  return orElse(list(orElse(stream, {}), expected, { min: 1, max: 16 }), []);
}

const scenarioEntries = {
  /** Title of the report. */
  name: orElse(createNameSchema(120), ""),
  /** Seed of all random numbers, 0 to 2^32 - 1. The same scenario and seed give the same report. Default 1. */
  seed: optional(whole(0, 2 ** 32 - 1)),
  /** Length of the traffic, at most 1 day. Default with recorded requests: until the last of them. */
  duration: optional(durationIn(DURATION)),
  /** The nodes that receive the requests. */
  nodes: orElse(nodes, {}),
  /** Latency and loss between the nodes and the store. */
  network: optional(network),
  /** The {@link BackendOptions | backend} that serves allowed requests. Without it, they are only checked. */
  backend: optional(backendSchema),
  /** 1 to 16 {@link TrafficOptions | streams of requests}. Every configuration receives the same requests. */
  traffic: trafficOf(section(streamEntries, STREAM_EXAMPLE)),
  /** 1 to 8 configurations to compare, by name. */
  configurations: orElse(
    named(createNameSchema(60), configuration, "{ central: { limits: […] } }"),
    {},
  ),
  /** Instead of `faults`, for gossip: draws joins, stops, crashes and partitions this often. */
  churn: optional(durationIn(CHURN)),
  /** {@link FaultOptions | Faults} to inject. Default: none. */
  faults: optional(
    list(
      // An invalid fault is replaced by a harmless one, so that the others keep their indexes.
      orElse<FaultOptions>(fault, { fault: "reload", at: 0 }),
      `a list of at most ${MAX_FAULTS} faults`,
      { max: MAX_FAULTS },
    ),
  ),
};

/** A scenario for `simulate`. Durations are strings such as "10s", or numbers in milliseconds. */
export type Scenario = SectionOf<typeof scenarioEntries>;

/** A valid scenario with all defaults filled in. */
export interface CheckedScenario {
  readonly name: string;
  readonly seed: number;
  /** The period of `churn`; 0 without it. */
  readonly churnUs: number;
  readonly durationUs: number;
  /** Whether all requests are recorded ones. */
  readonly isReplay: boolean;
  /** Number of nodes. */
  readonly nodes: number;
  /** Region of each node; "" if the scenario has no regions. */
  readonly regions: readonly string[];
  readonly clockSkewMs: number;
  readonly network: ReturnType<typeof completeNetwork>;
  readonly backend: ReturnType<typeof completeBackend> | undefined;
  readonly traffic: readonly CheckedTraffic[];
  readonly configurations: readonly CheckedConfiguration[];
  readonly faults: readonly CheckedFault[];
}

/** Checks the parts of a scenario against each other, and fills in their defaults. */
function completeScenario(scenario: Scenario, sink: ProblemSink): CheckedScenario {
  const { backend, churn, faults = [] } = scenario;
  const durationUs = chooseDurationUs(scenario, sink);
  const regions = assignRegions(scenario.nodes, sink);
  const hasBackend = backend !== undefined || sink.isWrong(["backend"]);
  const context = { ...sink, durationUs, regions, hasBackend };
  const traffic = scenario.traffic.map((stream, index) => completeStream(stream, index, context));
  checkConfigurationCount(scenario, sink);
  checkChurn(scenario, sink);

  return {
    name: scenario.name,
    seed: scenario.seed ?? 1,
    churnUs: toUs(churn ?? 0),
    durationUs,
    isReplay: traffic.every(({ replay }) => replay !== undefined),
    nodes: regions?.length ?? 0,
    regions: regions ?? [],
    clockSkewMs: scenario.nodes.clockSkewMs ?? 0,
    network: completeNetwork(DEFAULT_NETWORK, scenario.network),
    backend:
      backend && !sink.isWrong(["backend", "latency"]) ? completeBackend(backend) : undefined,
    traffic,
    configurations: Object.entries(scenario.configurations).flatMap(
      ([name, options]) => completeConfiguration(name, options, { ...context, traffic }) ?? [],
    ),
    faults: completeFaults(faults, context),
  };
}

function checkConfigurationCount({ configurations }: Scenario, { report }: ProblemSink): void {
  const count = Object.keys(configurations).length;
  if (count >= 1 && count <= MAX_CONFIGURATIONS) return;

  const expected = `a map with 1 to ${MAX_CONFIGURATIONS} configurations by name`;
  report({ path: ["configurations"], expected, got: `${count} of them` });
}

function checkChurn(
  { churn, faults = [], configurations }: Scenario,
  { report }: ProblemSink,
): void {
  const allGossip = Object.values(configurations).every(
    ({ coordination }) => coordination === "gossip",
  );
  if (churn && (faults.length > 0 || !allGossip)) {
    report({ path: ["churn"], wrong: 'needs the coordination "gossip", and no faults' });
  }
}

/** If the duration is invalid or missing, returns the longest one, so that no other time seems to be too late. */
function chooseDurationUs(
  { duration, traffic }: Scenario,
  { report, isWrong }: ProblemSink,
): number {
  const longestUs = toUs(DURATION.maxMs);
  if (isWrong(["duration"])) return longestUs;
  if (duration !== undefined) return toUs(duration);

  const endUs = Math.max(0, ...traffic.flatMap((stream) => findEndOfReplayUs(stream) ?? []));
  if (endUs === 0) {
    report({
      path: ["duration"],
      wrong: "is missing: write a duration such as 30s, or replay requests",
    });
  }
  return endUs > 0 ? 1e6 * Math.ceil(endUs / 1e6) : longestUs;
}

/** Returns a stream's `until`, or else the time just after its last request; undefined without recorded requests. */
function findEndOfReplayUs({
  requests = [],
  from = 0,
  until = 0,
}: TrafficOptions): number | undefined {
  const fromUs = toUs(from);
  const untilUs = toUs(until);

  let lastMs: number | undefined;
  for (const request of requests) {
    // The requests are not validated yet.
    const atMs = request?.atMs || 0;
    lastMs = Math.max(lastMs ?? atMs, atMs);
  }
  if (lastMs === undefined) return undefined;
  return untilUs > 0 ? untilUs : fromUs + 1_000 * lastMs + 1;
}

const completingSchema = convert(
  section(scenarioEntries, SCENARIO_EXAMPLE),
  (scenario, report, isWrong) => completeScenario(scenario, { report, isWrong }),
);

/** An invalid option of a scenario, as data and in words. */
export interface ScenarioProblem extends FieldProblem {
  /** Path of the option, such as "traffic[0].rate". */
  readonly field: string;
  /** A sentence with the option, its value and the expected one. */
  readonly message: string;
}

/** Returns the checked scenario, or all problems in it. */
export function validateScenario(
  scenario: Scenario,
): { readonly checked: CheckedScenario } | { readonly problems: readonly ScenarioProblem[] } {
  const parsed = parse(completingSchema, scenario);
  // The schemas are shared with configuration files, which need units. A scenario may have plain milliseconds.
  const problems = parsed.problems.filter(({ isValidInCode }) => !isValidInCode);
  if (problems.length === 0) return { checked: parsed.value! };

  return {
    problems: problems.map((found) => {
      const problem = found.path.length === 0 ? { ...found, path: ["scenario"] } : found;
      return { ...problem, field: formatPath(problem.path), message: describeProblem(problem) };
    }),
  };
}
