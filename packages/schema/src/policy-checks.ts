// Lets the library check policies, so that its rules exist only once. It is made for code, so it checks only whole
// policies and throws at the first problem. The reader of a file wants all problems, each at its line. So these
// functions give the library one piece at a time, inside an otherwise valid policy.
//
// The library has three levels of checks: `createPolicy` for the options, `compileWithoutNode` also for the plans and
// overrides, and `compilePolicy` also for the region and the coordination of a node.

import { fixedWindow, type PolicyOptions } from "tidegate";
import {
  type CompiledPolicy,
  compilePolicy,
  compileWithoutNode,
  createPolicy,
  effectText,
} from "tidegate/internal/options";
import { asWritten } from "./limits.ts";
import { attempt, type Path, type ReportProblem, type SchemaProblem } from "./parse.ts";

const STAND_IN_NAME = "p";
const STAND_IN_LIMITS = [fixedWindow({ limit: 1, window: "1s" })];

/** Returns the library's check of one option of a policy. */
export function checkOption<Name extends keyof PolicyOptions>(name: Name) {
  return asWritten<NonNullable<PolicyOptions[Name]>>((_, value) =>
    createPolicy(STAND_IN_NAME, { limits: STAND_IN_LIMITS, [name]: value }),
  );
}

/** Checks the limits and plans of a policy, and then each override against them. Paths start inside the policy. */
export function checkLimitsAndOverrides(
  { limits, plans = {}, overrides = [] }: PolicyOptions,
  report: ReportProblem,
  isWrong: (path: Path) => boolean,
): void {
  const problemOfLimits = findProblem({ limits, plans, overrides: [] });
  if (problemOfLimits) {
    report({ ...problemOfLimits, path: pathInPolicy(problemOfLimits.path) });
    return;
  }
  if (isWrong(["plans"])) return;

  // Many overrides differ only in their key. One of them is enough to show that their effect is valid.
  const validEffects = new Set<string>();
  for (const [index, override] of overrides.entries()) {
    // The text is empty for an override without limits or a plan, which cannot conflict with the policy.
    const effect = effectText(override);
    if (!effect || validEffects.has(effect)) continue;

    const problem = findProblem({ limits, plans, overrides: [override] });
    if (problem)
      report({ ...problem, path: ["overrides", index, ...pathInOverride(problem.path)] });
    else validEffects.add(effect);
  }
}

/** Returns the first problem that the library has with a policy. Its path starts with `["policies", name]`. */
function findProblem(options: PolicyOptions): SchemaProblem | undefined {
  const problems: SchemaProblem[] = [];
  attempt(
    () => compileWithoutNode(STAND_IN_NAME, options),
    (problem) => problems.push(problem),
  );
  return problems[0];
}

/**
 * Compiles a policy as a limiter on this node does, or reports its problems and returns undefined.
 * Their paths start with `["policies", name]`.
 */
export function checkPolicy(
  name: string,
  options: PolicyOptions,
  node: Parameters<typeof compilePolicy>[2],
  report: ReportProblem,
): CompiledPolicy | undefined {
  const problems: SchemaProblem[] = [];
  const compiled = attempt(
    () => compilePolicy(name, options, node),
    (problem) => problems.push(problem),
  );
  const [problem] = problems;
  if (problem === undefined) return compiled;
  report(problem);

  // The wrong option may hide others, so check the rest without it.
  const rest = withoutOptionAt(problem.path, options);
  if (rest !== undefined) checkPolicy(name, rest, node, report);
  return undefined;
}

/** Returns undefined if the option cannot be left out, because it is required or already absent. */
function withoutOptionAt(libraryPath: Path, options: PolicyOptions): PolicyOptions | undefined {
  const option = pathInPolicy(libraryPath)[0] as keyof PolicyOptions;
  if (option === "limits" || options[option] === undefined) return undefined;

  const rest = { ...options };
  delete rest[option];
  return rest;
}

function pathInPolicy([_policies, _name, ...path]: Path): Path {
  return path;
}

function pathInOverride([_policies, _name, _overrides, _index, ...path]: Path): Path {
  return path;
}
