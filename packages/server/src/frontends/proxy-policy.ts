// The policies that a proxy can enforce, through forward auth or through Envoy's rate limit filter.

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
  /** Of the forward auth endpoint or rule. */
  readonly path: FieldPath;
  /** The setting that names the policy, if it is not `policy`. */
  readonly setting?: string;
  readonly plan?: string | undefined;
  readonly planHeader?: string | undefined;
  readonly unit?: string | undefined;
}

/** Returns a problem for each setting of `uses` that does not work with the policy. */
export function proxyProblems(
  { name, options, coordination, otherUnits = [] }: ProposedPolicy,
  uses: readonly ProxyUse[],
): FieldProblem[] {
  if (options === undefined || uses.length === 0) return [];
  const limits = allLimitsOf(options);
  const isSuited = !hasTrait(limits, "holdsPermits") && !hasTrait(limits, "delays");
  const plans = Object.keys(options.plans ?? {});
  const units = [...new Set([...limits.map(({ unit }) => unit), ...otherUnits])].filter(
    (unit) => unit !== undefined,
  );
  const problems: FieldProblem[] = [];
  for (const { path, setting = "policy", plan, planHeader, unit } of uses) {
    const report = (field: string, expected: string, value: string, known: string[] = []) =>
      problems.push({
        path: [...path, field],
        expected,
        got: show(value),
        remedy: didYouMean(value, known),
      });
    if (!isSuited) report(setting, SUITED, name);
    if (setting !== "policy" && coordination === "gossip")
      report(
        setting,
        "a policy without gossip, which cannot count the limits that Envoy sends",
        name,
      );
    if (plan !== undefined && coordination === "gossip") report("plan", NO_GOSSIP, plan);
    else if (plan !== undefined && !plans.includes(plan))
      report("plan", `a plan of the policy ${name}`, plan, plans);
    if (planHeader !== undefined && coordination === "gossip")
      report("planHeader", NO_GOSSIP, planHeader);
    else if (planHeader !== undefined && plans.length === 0)
      report("planHeader", `left out, because the policy ${name} has no plans`, planHeader);
    if (unit !== undefined && !units.includes(unit))
      report("unit", `the unit of a limit of the policy ${name}`, unit, units);
  }
  return problems;
}

const SUITED =
  "a policy without concurrency and leaky-bucket limits " +
  "(a proxy can neither release a permit nor delay a request)";
const NO_GOSSIP = "left out for a policy with gossip (an override can choose a plan)";
