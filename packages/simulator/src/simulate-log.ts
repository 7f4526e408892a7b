// Replays a log against one policy, without a scenario file: first exactly, and then on several nodes.

import type { CoordinationName, Limit, PolicyOptions } from "tidegate";
import { COORDINATIONS, compilePolicy, invalid, POLICY_OPTIONS } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { describeLog } from "./logs/log-warnings.ts";
import type { Log } from "./logs/read-log.ts";
import { countDenials, replayExactly } from "./measure/replay-exactly.ts";
import { formatCount } from "./reports/format-counts.ts";
import type { Report } from "./reports/report.ts";
import type { ConfigurationOptions } from "./scenario/configurations.ts";
import { MAX_KEYS, MAX_REQUESTS, type ReplayedRequest } from "./scenario/replay.ts";
import { requireScenario, runNodes, runScenario, type SimulateOptions } from "./simulate.ts";

/** @internal */
export interface LogQuestion extends SimulateOptions {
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

/**
 * Returns a report whose first configuration is one exact limiter.
 * @throws TidegateError INVALID_OPTION if the policy cannot be replayed.
 * @internal
 */
export async function simulateLog(log: Log, question: LogQuestion): Promise<Report> {
  const { nodes, sticky } = question;
  if (nodes) validateSize(log);
  const description = describeLog(log);
  question.onStart(description);
  const notes: string[] = [];
  const policy = fitPolicy(question.policy, notes);
  const unit = chooseUnit(policy.limits, question.cost, notes);
  const buildScenario = createScenarioBuilder(log, question, unit);
  // This scenario needs only the last request, which sets its duration.
  const exact = buildScenario(1, { exact: optionsFor("local", policy) }, [
    { atMs: log.durationMs, key: "last" },
  ]);
  const report = await runScenario(exact, question, async (setup) => {
    const { report: result, deniedKeys } = await replayExactly(setup, log.requests);
    if (!log.hasWholeSeconds || result.denied.requests === 0) return result;
    const progress = (share: number) => question.onProgress?.("spread evenly", share);
    const requests = await countDenials(
      { ...setup, progress },
      log.requestsOf(deniedKeys, "evenly"),
    );
    if (Math.abs(requests / result.denied.requests - 1) > NOTABLE_SHARE)
      notes.push(
        "The log has whole seconds, so a caller's requests in one second count as a burst. Spread evenly, " +
          `${formatCount(requests, "request")} of these callers would be denied.`,
      );
    return result;
  });
  const compared = nodes ? listCoordinations(policy, question.coordinations, notes) : {};
  const compare = () =>
    runScenario(buildScenario(nodes!, compared, log.requests), question, (setup) =>
      runNodes(setup, { hasChecks: false }),
    );
  const others = Object.keys(compared).length > 0 ? (await compare()).configurations : [];
  if (others.length > 0)
    notes.push(
      `On ${formatCount(nodes!, "node")}, each ${sticky ? "caller stays on one" : "request goes to a random one"}.`,
    );
  if (others.some(({ storeCalls, keyUpdates }) => storeCalls > 2 * keyUpdates))
    notes.push(
      "To be counted for an overshoot or a share, each node calls Redis once a second, also while it is idle.",
    );
  return {
    ...report,
    nodes: nodes ?? 1,
    log: description,
    notes,
    configurations: [...report.configurations, ...others],
  };
}

function createScenarioBuilder(
  log: Log,
  { name, sticky, seed = 1 }: LogQuestion,
  unit: string | undefined,
) {
  return (
    count: number,
    configurations: Record<string, PolicyOptions>,
    requests: Iterable<ReplayedRequest>,
  ) => {
    const stream = {
      requests,
      ...(log.start && { start: log.start }),
      spread: sticky ? "by-key" : "random",
    } as const;
    const scenario = requireScenario({
      name: `Replay of ${name.slice(-100)}`,
      seed,
      nodes: { count },
      traffic: [stream],
      configurations: Object.fromEntries(
        Object.entries(configurations).map(([label, { blockFor, ...options }]) => [
          label,
          options as ConfigurationOptions,
        ]),
      ),
    });
    // Scenarios have neither blocks nor units for a replay, because their checks cannot judge those.
    const completed = scenario.configurations.map((configuration) => ({
      ...configuration,
      options: configurations[configuration.name]!,
      traffic: configuration.traffic.map((traffic) => ({
        ...traffic,
        cost: unit ? { [unit]: 1 } : 1,
      })),
    }));
    return { ...scenario, configurations: completed };
  };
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
  if (policy.plans)
    notes.push("Callers have a plan only if an override of the file gives them one.");
  if (policy.limits.some(({ algorithm }) => algorithm === "leaky-bucket"))
    notes.push(
      "A leaky bucket also delays requests. Those count as allowed, however long they wait.",
    );
  let hasPermits = false;
  const withoutPermits = (limits: readonly Limit[]) => {
    const others = limits.filter(({ algorithm }) => algorithm !== "concurrency");
    hasPermits ||= others.length < limits.length;
    return others;
  };
  const limits = withoutPermits(policy.limits);
  const plans = Object.entries(policy.plans ?? {}).map(([plan, list]) => [
    plan,
    withoutPermits(list),
  ]);
  const overrides = (policy.overrides ?? []).flatMap((override) => {
    if (override.limits === undefined) return override;
    const own = withoutPermits(override.limits);
    return own.length === 0 ? [] : { ...override, limits: own };
  });
  const reason = "a replay lacks the duration of each request";
  if (limits.length === 0)
    throw invalid({ path: ["limits"], wrong: "must have a rate limit", remark: reason });
  if (hasPermits) notes.push(`Concurrency limits are left out, because ${reason}.`);
  return { ...policy, limits, plans: Object.fromEntries(plans), overrides };
}

/** Returns the unit of the log's costs. Limits without a unit then count requests. */
function chooseUnit(
  limits: readonly Limit[],
  field: string | undefined,
  notes: string[],
): string | undefined {
  const units = [...new Set(limits.flatMap(({ unit }) => unit ?? []))];
  const unit = field && (units.length === 1 ? units[0] : units.find((name) => name === field));
  if (field && !unit && units.length > 0)
    throw invalid({
      path: ["--cost"],
      expected: `a field that is named ${units.join(" or ")}`,
      got: field,
    });
  const unknown = units.filter((name) => name !== unit);
  if (unknown.length > 0)
    notes.push(
      `The limits on ${unknown.join(" and ")} lack their true costs. Name that field of the log in --cost.`,
    );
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

function listCoordinations(
  policy: PolicyOptions,
  coordinations: readonly CoordinationName[] = COORDINATIONS,
  notes: string[],
): Record<string, PolicyOptions> {
  const list: Record<string, PolicyOptions> = {};
  for (const coordination of coordinations) {
    const options = optionsFor(coordination, policy);
    try {
      compilePolicy("log", options, { coordination, region: "" });
      list[coordination] = options;
    } catch (error) {
      notes.push(`"${coordination}" is left out: ${messageOf(error).replace("policies.log.", "")}`);
    }
  }
  return list;
}
