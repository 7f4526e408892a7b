// The configurations that a scenario compares. The library checks their policies and their gossip.

import { type CoordinationName, createLimiter, type PolicyOptions } from "tidegate";
import type { GossipOptions } from "tidegate/gossip";
import { type CompiledLimit, type Policy, validateGossip } from "tidegate/internal";
import { type CompiledPolicy, hasTrait, type LimitSet } from "tidegate/internal/options";
import {
  attempt,
  below,
  checkPolicy,
  LIMIT_EXAMPLE,
  optional,
  policyEntries,
  type ReportProblem,
  type Schema,
  type SectionOf,
  section,
} from "tidegate-schema";
import { type CheckedEnvoys, checkEnvoys, completeEnvoys, envoysSchema } from "./envoys.ts";
import { anyNumber, type ScenarioContext, span } from "./shared-schemas.ts";
import type { CheckedTraffic } from "./streams.ts";

/** Name of the simulated policy. */
export const POLICY = "simulated";

const gossipEntries = {
  interval: optional(span),
  fanout: optional(anyNumber),
  regionInterval: optional(span),
  maxMessageBytes: optional(anyNumber),
} satisfies Partial<Record<keyof GossipOptions, Schema>>;

const simulatorEntries = {
  /** Settings of the gossip between nodes, as for `gossip()`. Only with coordination "gossip". */
  gossip: optional(section(gossipEntries, "{ interval: 100ms }")),
  /** Envoys decide the requests, and the nodes are their quota service. Only with `limits`: one token bucket. */
  envoys: optional(envoysSchema),
};

// The checks of a simulation cannot judge the first three options.
const { shadow, blockFor, thresholds, ...simulatedPolicyEntries } = policyEntries;

/** The policy to simulate. `coordination` defaults to "central". @interface */
export type ConfigurationOptions = Pick<PolicyOptions, keyof typeof simulatedPolicyEntries> &
  SectionOf<typeof simulatorEntries>;

export const configuration: Schema<ConfigurationOptions> = section(
  { ...simulatedPolicyEntries, ...simulatorEntries },
  `{ limits: [${LIMIT_EXAMPLE}] }`,
);

/** A configuration with its defaults. */
export interface CheckedConfiguration {
  readonly name: string;
  readonly coordination: CoordinationName;
  /** Policy options for `createLimiter`. */
  readonly options: PolicyOptions;
  /** The compiled policy, for its settings. It has one `Policy` for each unit, and this is the first. */
  readonly policy: Policy;
  /** The limits of the policy, its plans and its overrides, for all regions together. */
  readonly limits: readonly CompiledLimit[];
  /** The streams of the scenario. If the policy has no plans, they choose none. */
  readonly traffic: readonly CheckedTraffic[];
  readonly limitsOf: ReturnType<typeof createLimitsLookup>;
  readonly gossip: ReturnType<typeof completeGossip>;
  readonly envoys: CheckedEnvoys | undefined;
}

interface ConfigurationContext extends ScenarioContext {
  readonly traffic: readonly CheckedTraffic[];
}

/** Checks a configuration against the rest of the scenario. Returns undefined if its policy is invalid. */
export function completeConfiguration(
  name: string,
  written: ConfigurationOptions,
  context: ConfigurationContext,
): CheckedConfiguration | undefined {
  // The other checks depend on the coordination.
  if (context.isWrong(["configurations", name, "coordination"])) return undefined;

  const report: ReportProblem = (problem) =>
    context.report(below(["configurations", name], problem));
  const { coordination = "central", gossip, envoys, ...policyOptions } = written;
  if (gossip !== undefined && coordination !== "gossip") {
    const expected = "left out unless coordination is gossip";
    report({ path: ["gossip"], expected, got: coordination });
  }

  const options = { ...policyOptions, coordination };
  const compiled = compileForAllRegions(options, report);
  if (compiled === undefined) return undefined;

  const limits = listAllLimits(compiled);
  const traffic = context.traffic.map((stream) => fitStream(stream, compiled.plans));
  checkStreams(name, options, { ...context, traffic });
  checkPlans(coordination, traffic, report);
  checkRegions(options, context, report);
  checkPermits(limits, context, report);
  if (envoys !== undefined) checkEnvoys(written, compiled.limits, context, report);

  return {
    name,
    coordination,
    options,
    policy: compiled.limits.policies[0]!,
    limits,
    traffic,
    limitsOf: createLimitsLookup(compiled),
    gossip: coordination === "gossip" ? completeGossip(gossip ?? {}, report) : undefined,
    envoys: envoys ? completeEnvoys(envoys) : undefined,
  };
}

type CoordinatedPolicy = PolicyOptions & { readonly coordination: CoordinationName };

/** Compiles a policy as a node in this region does. The paths of its problems start inside the policy. */
function compile(options: CoordinatedPolicy, region: string, report: ReportProblem) {
  return checkPolicy(POLICY, options, { coordination: options.coordination, region }, (problem) =>
    report({ ...problem, path: problem.path.slice(["policies", POLICY].length) }),
  );
}

/** The checks of a simulation need the whole limits, so this leaves out their division among regions. */
function compileForAllRegions({ regions, ...options }: CoordinatedPolicy, report: ReportProblem) {
  return compile(options, "", report);
}

/** Stops at the first region with a problem, because the others would mostly repeat it. */
function checkRegions(
  { limits, coordination, regions }: CoordinatedPolicy,
  context: ScenarioContext,
  report: ReportProblem,
): void {
  if (!regions) return;
  for (const region of new Set(context.regions)) {
    const compiled = compile({ limits, coordination, regions }, region, report);
    if (compiled === undefined) return;
  }
}

function checkPlans(
  coordination: CoordinationName,
  traffic: readonly CheckedTraffic[],
  report: ReportProblem,
): void {
  if (coordination === "gossip" && traffic.some(({ plan }) => plan !== undefined)) {
    const remedy = "give keys their plan with overrides, not in the traffic";
    report({ path: ["plans"], wrong: "cannot be chosen by requests with gossip", remedy });
  }
}

function checkPermits(
  limits: readonly CompiledLimit[],
  { hasBackend }: ScenarioContext,
  report: ReportProblem,
): void {
  if (hasTrait(limits, "holdsPermits") && !hasBackend) {
    const wrong = "need a backend in the scenario, for the time that a permit is held";
    report({ path: ["limits"], wrong, remedy: "add backend: { latency: 20ms }" });
  }
}

/** Sends one request of each stream to a real limiter, so that the library's own rules for costs and plans apply. */
function checkStreams(name: string, options: PolicyOptions, context: ConfigurationContext): void {
  for (const [index, stream] of context.traffic.entries()) {
    attempt(
      () => tryRequest(options, stream),
      ({ remedy = `see the configuration ${name}`, ...problem }) =>
        context.report(below(["traffic", index], { ...problem, remedy })),
    );
  }
}

/** @throws TidegateError if a limiter rejects the requests of a stream, for example for an unknown plan. */
function tryRequest({ limits, plans = {} }: PolicyOptions, { cost, plan }: CheckedTraffic): void {
  const limiter = createLimiter({
    policies: { [POLICY]: { limits, plans } },
    telemetry: { onWarning() {} },
  });
  limiter.checkNow({ policy: POLICY, key: "key", cost, plan });
}

function listAllLimits({ limits, plans, overrides }: CompiledPolicy): CompiledLimit[] {
  const ofPlans = Array.from(plans.values(), ({ chosen }) => chosen);
  const ofOverrides = new Set(
    [...overrides.entries()].flatMap(({ effect }) => effect?.limits ?? []),
  );
  return [limits, ...ofPlans, ...ofOverrides].flatMap((set) => set.limits);
}

/** Creates a function that returns the limits of a request; undefined if an override decides it. */
function createLimitsLookup({ limits, plans, overrides }: CompiledPolicy) {
  return (key: string, plan: string | undefined, nowUs: number): LimitSet | undefined => {
    const chosen = plan === undefined ? limits : plans.get(plan)!.chosen;
    const found = overrides.find(key, nowUs);
    if (found === undefined) return chosen;
    return found.effect?.over(chosen);
  };
}

/** Configurations with and without plans can be compared on the same traffic. */
function fitStream(stream: CheckedTraffic, plans: ReadonlyMap<string, unknown>): CheckedTraffic {
  return plans.size > 0 ? stream : { ...stream, plan: undefined };
}

function completeGossip(options: SectionOf<typeof gossipEntries>, report: ReportProblem) {
  // validateGossip() needs a transport, but does not use it.
  const transport = { address: "simulated", open() {}, send() {}, members: () => [], close() {} };
  const checked = attempt(() => validateGossip({ ...options, transport, secret: false }), report);
  return checked ? { ...checked, options } : undefined;
}
