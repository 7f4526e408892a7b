// The configurations that a scenario compares. The library checks their policies and their gossip.

import { type CoordinationName, createLimiter, type PolicyOptions, TidegateError } from "tidegate";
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

// The checks of a simulation cannot judge `shadow`, `blockFor` and `thresholds`, so a scenario has no such options.
const { shadow, blockFor, thresholds, ...simulatedPolicyEntries } = policyEntries;

/** The policy to simulate. `coordination` defaults to "central". */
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

  const allLimits = listAllLimits(compiled);
  // Without plans, the streams choose none. So configurations with and without plans can share their traffic.
  const traffic = compiled.plans.size > 0 ? context.traffic : context.traffic.map(withoutPlan);

  const draft = { name, options, allLimits, traffic, report };
  checkStreams(draft, context);
  checkPlans(draft);
  checkRegions(draft, context);
  checkPermits(draft, context);
  if (envoys !== undefined) checkEnvoys(written, compiled.limits, context, report);

  return {
    name,
    coordination,
    options,
    policy: compiled.limits.policies[0]!,
    limits: allLimits,
    traffic,
    limitsOf: createLimitsLookup(compiled),
    gossip: coordination === "gossip" ? completeGossip(gossip ?? {}, report) : undefined,
    envoys: envoys ? completeEnvoys(envoys) : undefined,
  };
}

type CoordinatedPolicy = PolicyOptions & { readonly coordination: CoordinationName };

/** A configuration whose policy is valid by itself, as the checks against the scenario see it. */
interface Draft {
  readonly name: string;
  readonly options: CoordinatedPolicy;
  /** Those of the policy, its plans and its overrides. */
  readonly allLimits: readonly CompiledLimit[];
  readonly traffic: readonly CheckedTraffic[];
  /** Takes a problem whose path starts inside the configuration. */
  readonly report: ReportProblem;
}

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
function checkRegions({ options, report }: Draft, context: ScenarioContext): void {
  const { limits, coordination, regions } = options;
  if (!regions) return;
  for (const region of new Set(context.regions)) {
    const compiled = compile({ limits, coordination, regions }, region, report);
    if (compiled === undefined) return;
  }
}

function checkPlans({ options, traffic, report }: Draft): void {
  if (options.coordination === "gossip" && traffic.some(({ plan }) => plan !== undefined)) {
    const remedy = "give keys their plan with overrides, not in the traffic";
    report({ path: ["plans"], wrong: "cannot be chosen by requests with gossip", remedy });
  }
}

function checkPermits({ allLimits, report }: Draft, { hasBackend }: ScenarioContext): void {
  if (hasTrait(allLimits, "holdsPermits") && !hasBackend) {
    const wrong = "need a backend in the scenario, for the time that a permit is held";
    report({ path: ["limits"], wrong, remedy: "add backend: { latency: 20ms }" });
  }
}

/** Sends one request of each stream to a real limiter, so that the library's own rules for costs and plans apply. */
function checkStreams({ name, options, traffic }: Draft, context: ScenarioContext): void {
  for (const [index, stream] of traffic.entries()) {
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
  try {
    limiter.checkNow({ policy: POLICY, key: "key", cost, plan });
  } catch (error) {
    // A check of concurrency limits alone is rejected last, for its policy. A simulated node reserves instead.
    const isAboutPermits = error instanceof TidegateError && error.field === "policy";
    if (!isAboutPermits) throw error;
  }
}

function listAllLimits({ limits, plans, overrides }: CompiledPolicy): CompiledLimit[] {
  const ofPlans = Array.from(plans.values(), ({ chosen }) => chosen);
  const ofOverrides = new Set(
    [...overrides.entries()].flatMap(({ effect }) => effect?.limits ?? []),
  );
  const policies = [limits, ...ofPlans, ...ofOverrides].flatMap((limitSet) => limitSet.policies);
  return policies.flatMap((policy) => policy.limits);
}

/** Creates a function that returns the limits of a request; undefined if an override decides it. */
function createLimitsLookup({ limits, plans, overrides }: CompiledPolicy) {
  return (key: string, plan: string | undefined, nowUs: number): LimitSet | undefined => {
    const ofPlan = plan === undefined ? limits : plans.get(plan)!.chosen;
    const override = overrides.find(key, nowUs);
    if (override === undefined) return ofPlan;

    // An override has no `effect` if it blocks its keys, or makes them unlimited.
    return override.effect?.limitsFor(ofPlan);
  };
}

function withoutPlan(stream: CheckedTraffic): CheckedTraffic {
  return { ...stream, plan: undefined };
}

function completeGossip(options: SectionOf<typeof gossipEntries>, report: ReportProblem) {
  // validateGossip() needs a transport, but does not use it.
  const transport = { address: "simulated", open() {}, send() {}, members: () => [], close() {} };
  const checked = attempt(() => validateGossip({ ...options, transport, secret: false }), report);
  return checked ? { ...checked, options } : undefined;
}
