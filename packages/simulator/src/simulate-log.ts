// Replays a log against one policy, without a scenario file: first exactly, and then on several nodes.

import type { CoordinationName, PolicyOptions } from "tidegate";
import { invalid } from "tidegate/internal/options";
import { listCoordinations, optionsFor } from "./logs/coordination-policies.ts";
import { type FittedPolicy, fitPolicy } from "./logs/fit-policy.ts";
import type { Log } from "./logs/log-reader.ts";
import { countDenials, replayExactly } from "./measure/replay-exactly.ts";
import type { RunSetup } from "./measure/run-setup.ts";
import { describeLog } from "./reports/describe-log.ts";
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

/** The input of both replays. */
interface LogReplay extends Pick<FittedPolicy, "policy" | "unit"> {
  readonly log: Log;
  readonly options: SimulateLogOptions;
}

/** What a replay adds to the report. */
type ReplayResult = Required<Pick<Report, "configurations" | "notes">>;

const NO_RESULT: ReplayResult = { configurations: [], notes: [] };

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

  const { policy, unit, notes } = fitPolicy(options.policy, options.cost);
  const replay = { log, options, policy, unit };
  const exact = await replayOnExactLimiter(replay);
  const onNodes = nodes ? await replayOnNodes(replay, nodes) : NO_RESULT;
  return {
    ...exact,
    nodes: nodes ?? 1,
    log: description,
    notes: [...notes, ...exact.notes, ...onNodes.notes],
    configurations: [...exact.configurations, ...onNodes.configurations],
  };
}

async function replayOnExactLimiter(replay: LogReplay): Promise<Report & ReplayResult> {
  const { log, options, policy } = replay;
  // The requests are streamed from the log. The scenario needs only the last one, which sets its duration.
  const scenario = buildScenario(replay, {
    nodes: 1,
    policies: { exact: optionsFor("local", policy) },
    requests: [{ atMs: log.durationMs, key: "last" }],
  });

  const notes: string[] = [];
  const exact = await runScenario(scenario, options, async (setup) => {
    const { report, deniedKeys } = await replayExactly(setup, log.requests);
    const denials = { requests: report.denied.requests, keys: deniedKeys };
    notes.push(...(await checkWholeSeconds(replay, setup, denials)));
    return report;
  });
  return { ...exact, notes };
}

/**
 * If a log has whole seconds, the exact replay takes a caller's requests in one second for a burst. This replays the
 * other extreme, an even spread, and returns a note if that changes the denials.
 */
async function checkWholeSeconds(
  { log, options }: LogReplay,
  setup: RunSetup,
  denials: { readonly requests: number; readonly keys: ReadonlySet<string> },
): Promise<string[]> {
  if (!log.hasWholeSeconds || denials.requests === 0) return [];

  const evenSetup: RunSetup = {
    ...setup,
    progress: (share) => options.onProgress?.("spread evenly", share),
  };
  const evenDenials = await countDenials(evenSetup, log.requestsOf(denials.keys, "evenly"));
  if (Math.abs(evenDenials / denials.requests - 1) <= NOTABLE_SHARE) return [];
  return [
    "The log has whole seconds, so a caller's requests in one second count as a burst. Spread evenly, " +
      `${formatCount(evenDenials, "request")} of these callers would be denied.`,
  ];
}

async function replayOnNodes(replay: LogReplay, nodes: number): Promise<ReplayResult> {
  const { log, options, policy } = replay;
  const { policies, notes } = listCoordinations(policy, options.coordinations);
  if (Object.keys(policies).length === 0) return { configurations: [], notes };

  const scenario = buildScenario(replay, { nodes, policies, requests: log.requests });
  const { configurations } = await runScenario(scenario, options, (setup) =>
    runNodes(setup, { hasChecks: false }),
  );

  const routing = options.sticky ? "caller stays on one" : "request goes to a random one";
  notes.push(`On ${formatCount(nodes, "node")}, each ${routing}.`);
  if (configurations.some(hasMostlyHeartbeats)) {
    notes.push(
      "To be counted for an overshoot or a share, each node calls Redis once a second, also while it is idle.",
    );
  }
  return { configurations, notes };
}

/** Whether most calls to the store update no key. With those, nodes announce themselves to be counted. */
function hasMostlyHeartbeats({ storeCalls, keyUpdates }: ConfigurationReport): boolean {
  const heartbeats = storeCalls - keyUpdates;
  return heartbeats > keyUpdates;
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
