// The configurations that a scenario compares. The library checks their policies and their gossip.

import { createLimiter, type PolicyOptions } from "tidegate";
import type { GossipOptions } from "tidegate/gossip";
import { validateGossip } from "tidegate/internal";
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
  whole,
  word,
} from "tidegate-schema";
import { anyNumber, type ScenarioFrame, span, toUs } from "./shared-schemas.ts";
import type { CheckedTraffic } from "./streams.ts";

/** Name of the simulated policy. */
export const POLICY = "simulated";

const envoysEntries = {
  /** 1 to 200. */
  count: whole(1, 200),
  /** "even" (default): all have the same load. "zipf": the n-th has an n-th of the load of the first. */
  distribution: optional(word(["even", "zipf"])),
  /** When the first Envoy stops, and the others get its requests. Default: never. */
  stops: optional(span),
};

/** The Envoys in front of the nodes. Each request goes to a random one. @interface */
export type EnvoysOptions = SectionOf<typeof envoysEntries>;

const gossipEntries = {
  interval: optional(span),
  fanout: optional(anyNumber),
  regionInterval: optional(span),
  maxMessageBytes: optional(anyNumber),
} satisfies Partial<Record<keyof GossipOptions, Schema>>;

const ownEntries = {
  /** Settings of the gossip between nodes, as for `gossip()`. Only with coordination "gossip". */
  gossip: optional(section(gossipEntries, "{ interval: 100ms }")),
  /** Envoys decide the requests, and the nodes are their quota service. Only with `limits`: one token bucket. */
  envoys: optional<Schema<EnvoysOptions>>(section(envoysEntries, "{ count: 5 }")),
};

const { shadow, blockFor, thresholds, ...simulated } = policyEntries;

/** The policy to simulate. `coordination` defaults to "central". @interface */
export type ConfigurationOptions = Pick<PolicyOptions, keyof typeof simulated> &
  SectionOf<typeof ownEntries>;

export const configuration: Schema<ConfigurationOptions> = section(
  { ...simulated, ...ownEntries },
  `{ limits: [${LIMIT_EXAMPLE}] }`,
);

/** A configuration with its defaults. */
export interface CheckedConfiguration
  extends NonNullable<ReturnType<typeof completeConfiguration>> {}

/** Checks a configuration against the rest of the scenario. Returns undefined if its policy is invalid. */
export function completeConfiguration(
  name: string,
  given: ConfigurationOptions,
  frame: ScenarioFrame & { readonly traffic: readonly CheckedTraffic[] },
) {
  // The other checks depend on the coordination.
  if (frame.isWrong(["configurations", name, "coordination"])) return undefined;
  const report: ReportProblem = (problem) => frame.report(below(["configurations", name], problem));
  const { coordination = "central", gossip, envoys, ...others } = given;
  if (gossip !== undefined && coordination !== "gossip") {
    const expected = "left out unless coordination is gossip";
    report({ path: ["gossip"], expected, got: coordination });
  }
  const options = { ...others, coordination };
  const { regions, ...undivided } = options;
  const compile = (policyOptions: PolicyOptions, region: string) =>
    checkPolicy(POLICY, policyOptions, { coordination, region }, (problem) =>
      report({ ...problem, path: problem.path.slice(["policies", POLICY].length) }),
    );
  const compiled = compile(undivided, "");
  if (compiled === undefined) return undefined;
  const { limits: standard, plans, overrides } = compiled;
  const sets = [
    standard,
    ...Array.from(plans.values(), ({ chosen }) => chosen),
    ...new Set([...overrides.entries()].flatMap(({ effect }) => effect?.limits ?? [])),
  ];
  const limits = sets.flatMap(({ limits }) => limits);
  const traffic = frame.traffic.map((stream) => fitStream(stream, plans));
  for (const [index, stream] of traffic.entries()) {
    const reportStream: ReportProblem = ({
      remedy = `see the configuration ${name}`,
      ...problem
    }) => frame.report(below(["traffic", index], { ...problem, remedy }));
    attempt(() => tryRequest(undivided, stream), reportStream);
  }
  if (coordination === "gossip" && traffic.some(({ plan }) => plan !== undefined)) {
    const remedy = "give keys their plan with overrides, not in the traffic";
    report({ path: ["plans"], wrong: "cannot be chosen by requests with gossip", remedy });
  }
  const divided = regions && { limits: options.limits, coordination, regions };
  for (const region of new Set(frame.regions))
    if (divided && compile(divided, region) === undefined) break;
  if (hasTrait(limits, "holdsPermits") && !frame.hasBackend) {
    const wrong = "need a backend in the scenario, for the time that a permit is held";
    report({ path: ["limits"], wrong, remedy: "add backend: { latency: 20ms }" });
  }
  if (envoys !== undefined) checkEnvoys(given, standard, frame, report);
  return {
    name,
    coordination,
    /** Policy options for `createLimiter`. */
    options: options as PolicyOptions,
    /** The first count of the policy, for its settings. */
    policy: standard.policies[0]!,
    /** The limits of the policy, its plans and its overrides, for all regions together. */
    limits,
    /** The streams of the scenario, without the fields that this policy has no use for. */
    traffic,
    limitsOf: createLimitsLookup(compiled),
    gossip: coordination === "gossip" ? completeGossip(gossip ?? {}, report) : undefined,
    envoys: envoys && {
      /** Weight of each Envoy in the traffic. */
      weights: Array.from({ length: envoys.count }, (_, index) =>
        envoys.distribution === "zipf" ? 1 / (index + 1) : 1,
      ),
      stopsUs: envoys.stops === undefined ? undefined : toUs(envoys.stops),
    },
  };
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

/** @throws TidegateError if a limiter rejects the requests of a stream, for example for an unknown plan. */
function tryRequest({ limits, plans = {} }: PolicyOptions, { cost, plan }: CheckedTraffic): void {
  const limiter = createLimiter({
    policies: { [POLICY]: { limits, plans } },
    telemetry: { onWarning() {} },
  });
  limiter.checkNow({ policy: POLICY, key: "key", cost, plan });
}

function completeGossip(options: SectionOf<typeof gossipEntries>, report: ReportProblem) {
  const transport = { address: "simulated", open() {}, send() {}, members: () => [], close() {} };
  const checked = attempt(() => validateGossip({ ...options, transport, secret: false }), report);
  return checked && { ...checked, options };
}

function checkEnvoys(
  { envoys, limits, ...others }: ConfigurationOptions,
  standard: LimitSet,
  { traffic, hasBackend }: ScenarioFrame & { readonly traffic: readonly CheckedTraffic[] },
  report: ReportProblem,
): void {
  for (const name of Object.keys(others))
    report({ path: [name], expected: "left out with envoys" });
  if (
    standard.limits.some(
      ({ algorithm, soft, unit }, at) => at > 0 || soft || unit || algorithm !== "token-bucket",
    )
  )
    report({ path: ["limits"], expected: "one token bucket with envoys, without soft or unit" });
  if (hasBackend) report({ path: ["envoys"], expected: "left out if the scenario has a backend" });
  if (traffic.some(({ cost, replay }) => cost !== 1 || replay?.costs.some((cost) => cost !== 1))) {
    const wrong = "needs traffic with a cost of 1: Envoy's quota filter counts requests";
    report({ path: ["envoys"], wrong });
  }
  if (envoys?.stops !== undefined && envoys.count === 1)
    report({ path: ["envoys", "stops"], wrong: "needs a count of at least 2" });
}
