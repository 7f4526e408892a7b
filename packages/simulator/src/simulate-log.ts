// Replays a log against one policy, without a scenario file: first exactly, and then on several nodes.

import type { CoordinationName, Limit, PolicyOptions } from "tidegate";
import { COORDINATIONS, compilePolicy, invalid, POLICY_OPTIONS } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Log } from "./logs/log-reader.ts";
import { describeLog } from "./logs/log-warnings.ts";
import { countDenials, replayExactly } from "./measure/replay-exactly.ts";
import type { RunSetup } from "./measure/run-setup.ts";
import { formatCount } from "./reports/format-counts.ts";
import type { ConfigurationReport, Report } from "./reports/report.ts";
import type { ConfigurationOptions } from "./scenario/configurations.ts";
import { MAX_KEYS, MAX_REQUESTS, type ReplayedRequest } from "./scenario/replay.ts";
import type { CheckedScenario } from "./scenario/scenario.ts";
import { requireScenario, runNodes, runScenario, type SimulateOptions } from "./simulate.ts";

/** @internal */
export interface SimulateLogOptions extends SimulateOptions {
  /** Name of the log. */
  readonly name: string;
  readonly policy: PolicyOptions;
  /** The field of the log with the costs, if it has one. */
  readonly cost?: string | undefined;
  /** With a number of nodes, these coordinations are compared. Default: all. */
  readonly nodes?: number | undefined;
  readonly coordinations?: readonly CoordinationName[] | undefined;
  /** Whether each caller stays on one node. */
  readonly sticky?: boolean | undefined;
  readonly seed?: number | undefined;
  /** Receives the description of the log before the replay, which may take long. */
  readonly onStart: (description: readonly string[]) => void;
}

/** A smaller uncertainty of the denials gets no note. */
const NOTABLE_SHARE = 0.02;
const MAX_NAME_LENGTH = 100;

/** The state that the steps of one replay share. */
interface LogReplay {
  readonly log: Log;
  readonly options: SimulateLogOptions;
  /** The policy without the settings that a log cannot answer. */
  readonly policy: PolicyOptions;
  /** The unit of the log's costs, if the limits have one. */
  readonly unit: string | undefined;
  /** Each step adds its remarks for the report. */
  readonly notes: string[];
}

/**
 * Returns a report whose first configuration is one exact limiter.
 * @throws TidegateError INVALID_OPTION if the policy cannot be replayed.
 * @internal
 */
export async function simulateLog(log: Log, options: SimulateLogOptions): Promise<Report> {
  const { nodes } = options;
  if (nodes) validateSize(log);
  const description = describeLog(log);
  options.onStart(description);

  const notes: string[] = [];
  const policy = fitPolicy(options.policy, notes);
  const unit = chooseUnit(policy.limits, options.cost, notes);
  const replay = { log, options, policy, unit, notes };

  const exact = await replayOnExactLimiter(replay);
  const coordinated = nodes ? await replayOnNodes(replay, nodes) : [];
  return {
    ...exact,
    nodes: nodes ?? 1,
    log: description,
    notes,
    configurations: [...exact.configurations, ...coordinated],
  };
}

function replayOnExactLimiter(replay: LogReplay): Promise<Report> {
  const { log, options, policy, notes } = replay;
  // The requests are streamed from the log. The scenario needs only the last one, which sets its duration.
  const scenario = buildScenario(replay, {
    nodes: 1,
    policies: { exact: optionsFor("local", policy) },
    requests: [{ atMs: log.durationMs, key: "last" }],
  });

  return runScenario(scenario, options, async (setup) => {
    const { report, deniedKeys } = await replayExactly(setup, log.requests);
    if (!log.hasWholeSeconds || report.denied.requests === 0) return report;

    // The true times within each second are unknown. Replay the other extreme too, to see whether they matter.
    const evenSetup: RunSetup = {
      ...setup,
      progress: (share) => options.onProgress?.("spread evenly", share),
    };
    const evenDenials = await countDenials(evenSetup, log.requestsOf(deniedKeys, "evenly"));
    if (Math.abs(evenDenials / report.denied.requests - 1) > NOTABLE_SHARE) {
      notes.push(
        "The log has whole seconds, so a caller's requests in one second count as a burst. Spread evenly, " +
          `${formatCount(evenDenials, "request")} of these callers would be denied.`,
      );
    }
    return report;
  });
}

async function replayOnNodes(
  replay: LogReplay,
  nodes: number,
): Promise<readonly ConfigurationReport[]> {
  const { log, options, policy, notes } = replay;
  const policies = listCoordinations(policy, options.coordinations, notes);
  if (Object.keys(policies).length === 0) return [];

  const scenario = buildScenario(replay, { nodes, policies, requests: log.requests });
  const { configurations } = await runScenario(scenario, options, (setup) =>
    runNodes(setup, { hasChecks: false }),
  );

  const routing = options.sticky ? "caller stays on one" : "request goes to a random one";
  notes.push(`On ${formatCount(nodes, "node")}, each ${routing}.`);
  if (configurations.some(({ storeCalls, keyUpdates }) => storeCalls > 2 * keyUpdates)) {
    notes.push(
      "To be counted for an overshoot or a share, each node calls Redis once a second, also while it is idle.",
    );
  }
  return configurations;
}

interface ScenarioContent {
  readonly nodes: number;
  /** By the name of their configuration. */
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly requests: Iterable<ReplayedRequest>;
}

/**
 * A scenario permits neither `blockFor` nor a unit for recorded requests, because its checks cannot judge those. This
 * replay has no checks. So the scenario is validated without them, and they are put in afterwards.
 */
function buildScenario(
  { log, options, unit }: LogReplay,
  { nodes, policies, requests }: ScenarioContent,
): CheckedScenario {
  const { name, sticky, seed = 1 } = options;
  const stream = { requests, spread: sticky ? "by-key" : "random" } as const;
  const withoutBlocks = Object.entries(policies).map(
    ([label, { blockFor, ...policy }]) => [label, policy as ConfigurationOptions] as const,
  );
  const scenario = requireScenario({
    name: `Replay of ${name.slice(-MAX_NAME_LENGTH)}`,
    seed,
    nodes: { count: nodes },
    traffic: [log.start ? { ...stream, start: log.start } : stream],
    configurations: Object.fromEntries(withoutBlocks),
  });

  const cost = unit ? { [unit]: 1 } : 1;
  const configurations = scenario.configurations.map((configuration) => ({
    ...configuration,
    options: policies[configuration.name]!,
    traffic: configuration.traffic.map((traffic) => ({ ...traffic, cost })),
  }));
  return { ...scenario, configurations };
}

/** A simulation of nodes keeps all requests in memory. */
function validateSize({ requests, callers }: Log): void {
  if (requests.length <= MAX_REQUESTS && callers.size <= MAX_KEYS) return;
  throw invalid({
    path: ["--nodes"],
    wrong: `takes at most ${formatCount(MAX_REQUESTS, "request")} of ${formatCount(MAX_KEYS, "caller")}`,
    remedy: "leave it out, or pass a part of the log, such as its busiest hour",
  });
}

/** Leaves out the settings that a log cannot answer, and notes those that change the result. */
function fitPolicy(
  { shadow, thresholds, regions, ...policy }: PolicyOptions,
  notes: string[],
): PolicyOptions {
  if (regions) notes.push("The log is replayed against the whole limit, not the part of a region.");
  if (policy.plans) {
    notes.push("Callers have a plan only if an override of the file gives them one.");
  }
  if (policy.limits.some(({ algorithm }) => algorithm === "leaky-bucket")) {
    notes.push(
      "A leaky bucket also delays requests. Those count as allowed, however long they wait.",
    );
  }

  const { plans = {}, overrides = [] } = policy;
  const limits = withoutPermits(policy.limits);
  const reason = "a replay lacks the duration of each request";
  if (limits.length === 0) {
    throw invalid({ path: ["limits"], wrong: "must have a rate limit", remark: reason });
  }

  const allLists = [
    policy.limits,
    ...Object.values(plans),
    ...overrides.map((override) => override.limits ?? []),
  ];
  if (allLists.flat().some(holdsPermits)) {
    notes.push(`Concurrency limits are left out, because ${reason}.`);
  }

  return {
    ...policy,
    limits,
    plans: Object.fromEntries(
      Object.entries(plans).map(([plan, list]) => [plan, withoutPermits(list)]),
    ),
    overrides: overrides.flatMap((override) => {
      if (override.limits === undefined) return override;
      const rateLimits = withoutPermits(override.limits);
      return rateLimits.length === 0 ? [] : { ...override, limits: rateLimits };
    }),
  };
}

function holdsPermits({ algorithm }: Limit): boolean {
  return algorithm === "concurrency";
}

function withoutPermits(limits: readonly Limit[]): Limit[] {
  return limits.filter((limit) => !holdsPermits(limit));
}

/** Returns the unit of the log's costs. Limits without a unit then count requests. */
function chooseUnit(
  limits: readonly Limit[],
  costField: string | undefined,
  notes: string[],
): string | undefined {
  const units = [...new Set(limits.flatMap(({ unit }) => unit ?? []))];
  let unit: string | undefined;
  if (costField && units.length > 0) {
    // If there are several units, the field must have the name of one.
    unit = units.length === 1 ? units[0] : units.find((name) => name === costField);
    if (unit === undefined) {
      throw invalid({
        path: ["--cost"],
        expected: `a field that is named ${units.join(" or ")}`,
        got: costField,
      });
    }
  }

  const withoutCosts = units.filter((name) => name !== unit);
  if (withoutCosts.length > 0) {
    notes.push(
      `The limits on ${withoutCosts.join(" and ")} lack their true costs. Name that field of the log in --cost.`,
    );
  }
  return unit;
}

/** Returns the policy without the settings of other coordinations. */
function optionsFor(coordination: CoordinationName, policy: PolicyOptions): PolicyOptions {
  const entries = Object.entries(policy).filter(
    ([name]) =>
      name === "blockFor" || POLICY_OPTIONS[name as keyof PolicyOptions].includes(coordination),
  );
  return { ...Object.fromEntries(entries), limits: policy.limits, coordination };
}

/** Returns the policy for each coordination that supports it, and notes the others. */
function listCoordinations(
  policy: PolicyOptions,
  coordinations: readonly CoordinationName[] = COORDINATIONS,
  notes: string[],
): Record<string, PolicyOptions> {
  const policies: Record<string, PolicyOptions> = {};
  for (const coordination of coordinations) {
    const options = optionsFor(coordination, policy);
    try {
      compilePolicy("log", options, { coordination, region: "" });
      policies[coordination] = options;
    } catch (error) {
      notes.push(`"${coordination}" is left out: ${messageOf(error).replace("policies.log.", "")}`);
    }
  }
  return policies;
}
