// Checks that a proxy can enforce a policy, through forward auth or through Envoy's rate limit filter, and that the
// policy has the plans and units which the proxy's settings name.

import {
  didYouMean,
  type FieldPath,
  type FieldProblem,
  hasTrait,
  show,
} from "tidegate/internal/options";
import { allLimitsOf, type ProposedPolicy } from "tidegate-control";

/** The settings with which a forward auth endpoint or a rule uses its policy. */
export interface ProxyUse {
  /** The place of the endpoint or rule in the configuration. */
  readonly path: FieldPath;
  /** The setting that names the policy, if it is not `policy`: one for the limits that Envoy sends. */
  readonly setting?: string;
  readonly plan?: string | undefined;
  readonly planHeader?: string | undefined;
  readonly unit?: string | undefined;
}

const EXPECTED_ENFORCEABLE =
  "a policy without concurrency and leaky-bucket limits " +
  "(a proxy can neither release a permit nor delay a request)";
const EXPECTED_NO_GOSSIP =
  "a policy without gossip, which cannot count the limits that Envoy sends";
const EXPECTED_NO_PLAN = "left out for a policy with gossip (an override can choose a plan)";

interface PolicyTraits {
  readonly name: string;
  readonly isEnforceable: boolean;
  readonly usesGossip: boolean;
  readonly plans: readonly string[];
  readonly units: readonly string[];
}

/** Returns a problem for each setting of `uses` that does not work with the policy. */
export function proxyProblems(
  { name, options, coordination, otherUnits = [] }: ProposedPolicy,
  uses: readonly ProxyUse[],
): FieldProblem[] {
  if (options === undefined || uses.length === 0) return [];

  const limits = allLimitsOf(options);
  const units = new Set([...limits.map(({ unit }) => unit), ...otherUnits]);
  const traits = {
    name,
    isEnforceable: !hasTrait(limits, "holdsPermits") && !hasTrait(limits, "delays"),
    usesGossip: coordination === "gossip",
    plans: Object.keys(options.plans ?? {}),
    units: [...units].filter((unit) => unit !== undefined),
  };
  return uses.flatMap((use) => checkUse(use, traits));
}

function checkUse(
  { path, setting = "policy", plan, planHeader, unit }: ProxyUse,
  { name, isEnforceable, usesGossip, plans, units }: PolicyTraits,
): FieldProblem[] {
  const problems: FieldProblem[] = [];
  function report(field: string, expected: string, value: string, choices: readonly string[] = []) {
    problems.push({
      path: [...path, field],
      expected,
      got: show(value),
      remedy: didYouMean(value, choices),
    });
  }

  if (!isEnforceable) report(setting, EXPECTED_ENFORCEABLE, name);
  if (setting !== "policy" && usesGossip) report(setting, EXPECTED_NO_GOSSIP, name);

  if (plan !== undefined) {
    if (usesGossip) report("plan", EXPECTED_NO_PLAN, plan);
    else if (!plans.includes(plan)) report("plan", `a plan of the policy ${name}`, plan, plans);
  }

  if (planHeader !== undefined) {
    const expected = usesGossip
      ? EXPECTED_NO_PLAN
      : `left out, because the policy ${name} has no plans`;
    if (usesGossip || plans.length === 0) report("planHeader", expected, planHeader);
  }

  if (unit !== undefined && !units.includes(unit)) {
    report("unit", `the unit of a limit of the policy ${name}`, unit, units);
  }
  return problems;
}
